package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runlog"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// connection reaches the coordinators for a command that may need neither them nor a token.
type connection struct {
	// client reads the token when it is called first. Several goroutines may call it.
	client func() (*client.Client, error)
	dialed *client.Client

	slow atomic.Bool // a store has not answered this machine in time
}

// connect returns a connection, which the caller closes.
func (f *clusterFlags) connect() *connection {
	c := &connection{}
	c.client = sync.OnceValues(func() (*client.Client, error) {
		who, err := f.openPerson()
		if err != nil {
			return nil, err
		}
		if c.dialed, err = client.Dial(f.coordinators, who, client.Options{}); err != nil {
			return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--coordinators: %w", err))
		}
		return c.dialed, nil
	})
	return c
}

func (c *connection) close() {
	if c.dialed != nil {
		_ = c.dialed.Close() // the command has its answers
	}
}

func (c *connection) getJob(ctx context.Context, id string) (*rpcpb.JobInfo, error) {
	cl, err := c.client()
	if err != nil {
		return nil, err
	}
	j, err := cl.Get(ctx, id)
	return j, exitcode.WithStatus(err)
}

// foundRun is the run or the checkpoint that an argument names.
type foundRun struct {
	url    string
	opener open.Opener // reads it, if need be through the coordinators
	// relayed is its store, if this machine reads that through the coordinators.
	relayed checkpoints.Store
	job     *rpcpb.JobInfo // nil unless the argument names a job
	// missing is an error if the name is neither a job's nor that of a path on this machine.
	missing error
}

// findNewest returns the URL that stands for the run's newest checkpoint. That of a job is the one
// in its record. Only an archived job may have no record.
func (r foundRun) findNewest() (string, error) {
	if r.job == nil || checkpoints.IsDir(r.url) {
		return r.url, nil
	}
	if c := client.FindCheckpoint(r.job, -1); c != nil {
		return open.JoinURL(r.url, c.Directory), nil
	} else if len(r.job.Spec) == 0 {
		return r.url, nil
	}
	return "", exitcode.With(exitcode.Input, fmt.Errorf("job %s is %s, and has no checkpoint on record", r.job.Id, api.StateName(r.job.State)))
}

// findResult is findNewest for a command that hands the model on. It refuses a job that has not
// succeeded. Whoever loads the URL checks all other runs.
func (r foundRun) findResult() (string, error) {
	if r.job != nil && !checkpoints.IsDir(r.url) && r.job.State != rpcpb.JobState_JOB_STATE_SUCCEEDED {
		return "", exitcode.With(exitcode.Input, runname.RefuseJob(r.job.Id, api.StateName(r.job.State)))
	}
	return r.findNewest()
}

func (r foundRun) newRequest() runstore.Request {
	return runstore.Request{Name: r.url, Job: r.job, Warn: stderr}
}

// isRelayed reports whether this machine reads the run through the coordinators.
func (r foundRun) isRelayed() bool { return r.relayed != nil }

var (
	jobID     = regexp.MustCompile(`^job-[a-z0-9]+$`)
	fullJobID = regexp.MustCompile(`^job-[a-z0-9]{10}$`) // as the coordinators make it
)

// How long a command looks for a job whose key could also be a directory: if the directory does not
// exist, and if it does. Commands on local runs wait that long while the coordinators are away.
const (
	keyLimit    = 3 * time.Second
	shadowLimit = 300 * time.Millisecond
)

// findRun finds the run with a name. That is a URL, a path, or the id or key of a job, which the
// directory of a checkpoint may follow. A folder that is a run comes before a key.
func (c *connection) findRun(ctx context.Context, name string) (foundRun, error) {
	parsed := runname.Parse(name)
	if !parsed.NeedsLookup() || parsed.Kind == runname.ByStep && opener.Stores.Names().Exists(ctx, name) {
		return c.findPlace(ctx, name)
	}
	run, err := c.findExistingRun(ctx, parsed.Run)
	if err != nil {
		return run, err
	}
	if run.job == nil {
		run.url, err = run.opener.Stores.Names().Expand(ctx, runstore.Request{Name: run.url + parsed.Suffix, Warn: stderr})
		return run, err
	}
	dir, err := parsed.LookUp(run.job)
	if err != nil {
		return run, exitcode.With(exitcode.Input, err)
	}
	if j := api.DescribeJob(run.job); parsed.Kind == runname.ByScore && j.LacksBest() {
		printNotes(stderr, []string{printable.Escape(j.FormatBest())})
	}
	run.url = open.JoinURL(run.url, dir)
	return run, nil
}

// findPlace decides whether a name is a path or a job's, and replaces a job by its store.
func (c *connection) findPlace(ctx context.Context, name string) (foundRun, error) {
	run := foundRun{url: name, opener: opener}
	if name == "" || place.IsAbsolute(name) {
		return run, nil
	}
	name, dir := client.SplitName(name)
	_, missing := os.Stat(name)
	if missing == nil && (isPath(name) || isRunFolder(ctx, name)) {
		c.noteShadowedJob(ctx, name)
		return run, nil
	}
	search := ctx
	if !jobID.MatchString(name) || missing == nil {
		limited, cancel := context.WithTimeout(ctx, keyLimit)
		defer cancel()
		search = limited
	}
	j, err := c.getJob(search, name)
	ambiguous := status.Code(err) == codes.InvalidArgument // several people have the key
	if err != nil && missing == nil && !ambiguous {
		return run, nil // the command says what the folder lacks
	} else if err != nil && !jobID.MatchString(name) && !ambiguous {
		asked := "no job has this id or key"
		if errors.Is(err, fs.ErrNotExist) {
			asked = "no token is there to ask for a job (--token-file or $RINGLEADER_TOKEN_FILE)"
		} else if status.Code(err) != codes.NotFound {
			asked = "the coordinators cannot be asked for a job"
			printNotes(stderr, []string{printable.Escape(fmt.Sprintf("%s may be the key of a job, and the coordinators cannot be asked: %v", name, err))})
		}
		run.missing = exitcode.With(exitcode.Input, fmt.Errorf("find the run %s: %s, and no folder has this name", name, asked))
		return run, nil // a worker may have the directory
	} else if err != nil {
		return run, err
	}
	warnOfNamesake(c.dialed, j, name)
	warnIfPruned(j)
	run, err = c.reachStore(ctx, j)
	run.url += dir
	return run, err
}

func warnIfPruned(j *rpcpb.JobInfo) {
	if j.GetPruned() {
		fmt.Fprintf(stderr, "ringleader: warning: job %s: %s\n", j.Id, printable.Escape(j.Reason))
	}
}

// findExistingRun is findRun for a command that reads the run on this machine.
func (c *connection) findExistingRun(ctx context.Context, name string) (foundRun, error) {
	run, err := c.findRun(ctx, name)
	return run, cmp.Or(err, run.missing)
}

// isPath reports whether the name of a file that exists cannot be meant as a key.
func isPath(name string) bool { return strings.Contains(name, "/") || name == "." || name == ".." }

// isRunFolder reports whether a folder has what a run writes. A downloaded project has not.
func isRunFolder(ctx context.Context, dir string) bool {
	store, step, err := opener.Stores.OpenRun(ctx, dir)
	if err != nil {
		return false
	}
	defer store.Close()
	files, _ := store.List(ctx, "")
	_, noState := os.Stat(filepath.Join(dir, local.StateFile))
	_, noJob := os.Stat(filepath.Join(dir, open.RunJob))
	return step != "" || noJob == nil && noState == nil || slices.ContainsFunc(files, func(f checkpoints.Info) bool {
		return checkpoints.IsFile(f.Name) || written.IsCurve(f.Name) || written.IsList(f.Name) || f.Name == checkpoints.ManifestName && noJob == nil
	})
}

// noteShadowedJob says so if a job has the name of a directory.
func (c *connection) noteShadowedJob(ctx context.Context, name string) {
	if isPath(name) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shadowLimit)
	defer cancel()
	if j, err := c.getJob(ctx, name); err == nil {
		printNotes(stderr, []string{printable.Escape(fmt.Sprintf("using the folder ./%s; the job with this key is %s", name, j.Id))})
	}
}

// findJobRun is findRun for the id of a job. It looks for no directory of that name.
func (c *connection) findJobRun(ctx context.Context, id string) (foundRun, error) {
	j, err := c.getJob(ctx, id)
	if err != nil {
		return foundRun{}, err
	}
	return c.reachStore(ctx, j)
}

// How long a command waits to learn whether it can read a store itself: if the coordinators would
// read it, and if they have refused. A machine without keys for S3 looks for them for seconds.
const (
	directLimit  = time.Second
	refusedLimit = 10 * time.Second
)

// reachStore returns the run of a job. If this machine does not find the job's files in its store,
// the coordinators read them.
func (c *connection) reachStore(ctx context.Context, j *rpcpb.JobInfo) (foundRun, error) {
	run := foundRun{opener: opener, job: j}
	relayed, refusal := c.dialed.OpenStore(ctx, j.Id)
	if refusal == nil {
		if run.url = relayed.URL(); c.findsFiles(ctx, run.url) {
			return run, nil
		}
		if _, refusal = relayed.List(ctx, runlog.Dir+"/"); refusal == nil {
			run.relayed = relayed
			run.opener.Stores.Relayed = append([]checkpoints.Store{relayed}, opener.Stores.Relayed...)
			return run, nil
		}
		refusal = fmt.Errorf("the coordinators cannot read the store of job %s: %w", j.Id, refusal)
	}
	spec, err := job.FromCanonical(j.Spec)
	if err != nil { // an archived job has no spec
		return run, exitcode.WithStatus(refusal)
	}
	ctx, cancel := context.WithTimeout(ctx, refusedLimit)
	defer cancel()
	if _, err := opener.Stores.Names().CountFiles(ctx, spec.How.Store); err != nil {
		return run, exitcode.WithStatus(fmt.Errorf("%w; this machine cannot read the store itself: %w", refusal, err))
	}
	if status.Code(refusal) == codes.PermissionDenied {
		printNotes(stderr, []string{printable.Escape(fmt.Sprintf("job %s belongs to %s; this machine reads its store directly", j.Id, j.Owner))})
	}
	run.url = strings.TrimRight(spec.How.Store, "/")
	return run, nil
}

// findsFiles reports whether this machine soon finds files in a store.
func (c *connection) findsFiles(ctx context.Context, storeURL string) bool {
	if c.slow.Load() {
		return false
	}
	limited, cancel := context.WithTimeout(ctx, directLimit)
	defer cancel()
	files, _ := opener.Stores.Names().CountFiles(limited, storeURL) // 0 after an error
	c.slow.Store(limited.Err() != nil && ctx.Err() == nil)
	return files > 0
}
