package open

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/s3"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/place"
)

// storeURLs lists the forms of a store URL, for error texts.
const storeURLs = "a path, file:///PATH, s3://BUCKET/PREFIX"

// Stores opens stores, and reads the runs and checkpoints in them.
type Stores struct {
	// Getenv reads an environment variable: os.Getenv. S3 stores use the standard variables of AWS.
	Getenv func(name string) string
	// Allowed lists the paths and URLs below which stores and data sets must lie. Empty allows all.
	Allowed []string
	// Relayed has the stores that this machine reaches only through others, such as coordinators.
	// Each stands for the store at its URL, and its Close must do nothing.
	Relayed []checkpoints.Store
	// Warn gets the warnings about runs from calls that have no writer of their own. It may be nil.
	Warn io.Writer

	follower *runstore.Follower // see Following
}

// OpenStore opens the store at a path, at file:///PATH or at s3://BUCKET/PREFIX.
func (s Stores) OpenStore(ctx context.Context, storeURL string) (checkpoints.Store, error) {
	if storeURL == "" {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("store URL is empty; allowed: %s", storeURLs))
	}
	if relayed := s.findRelayed(storeURL); relayed != nil {
		return relayed, nil
	}
	limit, err := s.findAllowed(storeURL)
	if err != nil {
		return nil, err
	}
	if !IsLocal(storeURL) {
		return s.openS3(ctx, storeURL)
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

func (s Stores) isRelayed(storeURL string) bool { return s.findRelayed(storeURL) != nil }

// findRelayed returns the relayed store with a URL, or nil.
func (s Stores) findRelayed(storeURL string) checkpoints.Store {
	for _, store := range s.Relayed {
		if store.URL() == storeURL {
			return store
		}
	}
	return nil
}

// findAllowed returns the allowed directory that contains a store, which symbolic links must not
// leave. The directory is empty if all stores are allowed, and for stores in S3.
func (s Stores) findAllowed(storeURL string) (limit string, err error) {
	if len(s.Allowed) == 0 {
		return "", nil
	}
	store, err := findHere(storeURL)
	if err != nil {
		return "", err
	}
	for _, allowed := range s.Allowed {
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
		storeURL, checkpoints.ErrDenied, strings.Join(s.Allowed, ", ")))
}

func (s Stores) openS3(ctx context.Context, storeURL string) (checkpoints.Store, error) {
	cfg, err := s3.FromURL(storeURL, s.Getenv)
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
