// Package open opens stores, runs, checkpoints, data sets, job files and devices that a command
// line names. The package selects the implementation of each interface. Its errors have exit codes.
// Begin with Opener.
package open

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/s3"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/program"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// storeURLs lists the forms of a store URL, for error texts.
const storeURLs = "a path, file:///PATH, s3://BUCKET/PREFIX"

// Opener opens stores, and the runs and data sets in them.
type Opener struct {
	// Getenv reads an environment variable: os.Getenv. S3 stores use the standard variables of AWS.
	Getenv func(name string) string
	// Environment has the variables for programs of jobs, NAME=VALUE: os.Environ().
	Environment []string
	// Programs of checkpoints, and of jobs that others have submitted, may run.
	Programs      bool
	ProgramUser   string // runs them; empty: the user of this process
	ProgramDevice string // on which they compute: cpu, or cuda:N; empty: cpu
	// Sandbox confines programs, and has its own user in the place of ProgramUser; nil: unconfined.
	Sandbox      *sandbox.Sandbox
	Environments string // directory for the environments of programs; empty: the user's cache
	// EnvironmentsSize bounds the bytes of Environments; 0: a quarter of the disk.
	EnvironmentsSize int64
	// Cache keeps decoded data sets, like the cache of a worker; empty: each opening fetches its
	// own.
	Cache string
	// Resumed is the run that a job continues, if any. PinData takes over its packages, and its
	// what.start, whose source may be gone.
	Resumed string
	Forks   bool // the job may differ from Resumed
	// OwnStore is the store of the job that resumes, if any. As a name, it means the run with the
	// highest step even if an earlier run has completed.
	OwnStore string
	// Impatient: an opening does not wait for data that is away, since a worker may reach it.
	Impatient bool
	// Predecessors are the programs of earlier runs that a job may continue or repeat. The same
	// program keeps its what.program.corrections.
	Predecessors []job.Program
	// Allowed lists the paths and URLs below which stores and data sets must lie. Empty allows all.
	Allowed []string
	// Warn gets the warnings about runs from calls that have no writer of their own. It may be nil.
	Warn io.Writer
	// Log gets what programs print. nil: standard error does.
	Log   *slog.Logger
	Debug *program.Debug // nil: programs have no terminal
	// Relayed is a store that this machine reaches only through others, such as coordinators. It
	// stands for the store at its URL, and its Close must do nothing. It may be nil.
	Relayed checkpoints.Store
	// MoreRelayed has further stores like Relayed.
	MoreRelayed []checkpoints.Store
	// Copy has the stored files from which programs load; nil: they load from the disk.
	Copy *project.Copy
	// StoresFiles makes PinData capture a program's files, as Description.Copy.
	StoresFiles bool
	// Lender prepares interpreters for the workers of a local run during PinData. It may be nil.
	Lender *program.Lender

	files     job.StoredFiles    // names Copy for a worker, which reads it at the opening
	keepsCopy bool               // see program.Options
	follower  *runstore.Follower // see Following
	// pinModel replaces the part of PinData that opens the program or the data set. Tests set it.
	pinModel func(context.Context, *job.Spec) (training.Trainable, error)
}

// OpenStore opens the store at a path, at file:///PATH or at s3://BUCKET/PREFIX.
func (o Opener) OpenStore(ctx context.Context, storeURL string) (checkpoints.Store, error) {
	if storeURL == "" {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("store URL is empty; allowed: %s", storeURLs))
	}
	if relayed := o.findRelayed(storeURL); relayed != nil {
		return relayed, nil
	}
	limit, err := o.findAllowed(storeURL)
	if err != nil {
		return nil, err
	}
	if !IsLocal(storeURL) {
		return o.openS3(ctx, storeURL)
	}
	path, err := LocalPath(storeURL)
	if err != nil {
		return nil, err
	}
	store, err := file.OpenWithin(limit, path)
	if err != nil {
		return nil, WithStoreCode(err)
	}
	return store, nil
}

func (o Opener) isRelayed(storeURL string) bool { return o.findRelayed(storeURL) != nil }

// findRelayed returns the relayed store with a URL, or nil.
func (o Opener) findRelayed(storeURL string) checkpoints.Store {
	for _, store := range append([]checkpoints.Store{o.Relayed}, o.MoreRelayed...) {
		if store != nil && store.URL() == storeURL {
			return store
		}
	}
	return nil
}

// findAllowed returns the allowed directory that contains a store, which symbolic links must not
// leave. The directory is empty if all stores are allowed, and for stores in S3.
func (o Opener) findAllowed(storeURL string) (limit string, err error) {
	if len(o.Allowed) == 0 {
		return "", nil
	}
	store, err := findHere(storeURL)
	if err != nil {
		return "", err
	}
	for _, allowed := range o.Allowed {
		switch outer, err := findHere(allowed); {
		case err != nil:
			return "", err
		case store.Within(outer) && outer.IsFolder():
			return outer.String(), nil
		case store.Within(outer):
			return "", nil
		}
	}
	return "", exitcode.With(exitcode.Input, fmt.Errorf("store %s: %w: allowed are stores below %s",
		storeURL, checkpoints.ErrDenied, strings.Join(o.Allowed, ", ")))
}

func (o Opener) openS3(ctx context.Context, storeURL string) (checkpoints.Store, error) {
	cfg, err := s3.FromURL(storeURL, o.Getenv)
	if err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	store, err := s3.Open(ctx, cfg)
	if err != nil {
		return nil, WithStoreCode(err)
	}
	return store, nil
}

// WithStoreCode attaches an exit code to an error of a store or of its content: Unreachable if the
// store did not answer, else Input.
func WithStoreCode(err error) error { return runstore.WithStoreCode(err) }

// IsLocal tells whether a store URL names a directory of this machine.
func IsLocal(storeURL string) bool { return !place.IsS3(storeURL) }

// findHere returns the place of a path or URL of this machine.
func findHere(storeURL string) (place.Place, error) {
	p, err := place.FromHere(storeURL)
	if err != nil && place.IsURL(storeURL) {
		return p, refuseURL(storeURL)
	}
	return p, err
}

func refuseURL(storeURL string) error {
	return exitcode.With(exitcode.Usage, fmt.Errorf("store URL %q: allowed: %s", storeURL, storeURLs))
}

// LocalPath returns the absolute path of a local store URL, and an error for other schemes.
func LocalPath(storeURL string) (string, error) {
	if !IsLocal(storeURL) {
		return "", refuseURL(storeURL)
	}
	p, err := findHere(storeURL)
	return p.String(), err
}

// FindPlace returns the place of a store, which several URLs may name: the path without symbolic
// links, as this machine sees it, or the URL in S3.
func FindPlace(storeURL string) string { return runstore.FindPlace(storeURL) }

// JoinURL appends a name to a path or URL.
func JoinURL(parent, name string) string { return parent + "/" + name }
