package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/program"
)

// Options select a job and the cluster that runs it. The fields are named after flags of
// `ringleader local`, and errors name the flags.
type Options struct {
	Job          job.Spec // complete, with the digest of its data
	Dir          string   // new or empty, or the directory of the run that Resume names
	OwnsDir      bool     // Dir may have files: the caller has checked them
	Coordinators int
	Workers      int
	Lanes        int            // of each worker; 0: the default
	Joiners      int            // workers that a Hook may start later
	Resume       string         // run or checkpoint to continue from; empty: none
	Fork         bool           // allow a checkpoint of another job
	Names        job.StartNames // of Resume and what.start.from, and --from-scratch
	Missing      error          // see open.StartRequest
	// Program describes the program that was opened for Job, if any. It has the parts of a stream.
	Program *program.Description
	// Copy has the stored files from which OpenJob loads the program; nil: it reads the disk.
	Copy         *project.Copy
	NoStoreFiles bool // OpenJob neither uses Copy, nor makes one for the run's store
	Prelude      program.Prelude

	// Lender imports the program's libraries for the workers during OpenJob; nil: each of them does
	// that later. The caller closes it after the run.
	Lender *program.Lender

	// Notes are what the user should know about Job. The run shows them first, and in its report.
	Notes []string

	LivePage bool // serve the page of the run while it trains

	RaftHeartbeat time.Duration // see Config
	RingClear     bool          // see Config
	RingTransport string        // see Config
	Environment   []string      // see Config

	attempt  *open.Attempt // of the same command in Dir; nil: none
	start    open.Start
	hasStart bool // OpenJob has chosen start
}

// Plan is a run that NewPlan has checked before any process starts.
type Plan struct {
	Options
	Resumed open.Resume
	Opener  open.Opener
	Show    *progress.Display
}

// NewPlan checks the options and loads the checkpoint to continue from. NewPlan changes nothing on
// disk. show displays the run.
func NewPlan(ctx context.Context, opener open.Opener, o Options, show *progress.Display) (*Plan, error) {
	if o.Coordinators != 1 && o.Coordinators != 3 && o.Coordinators != 5 {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--coordinators %d: allowed: 1, 3, 5", o.Coordinators))
	}
	if o.Lanes < 0 {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--lanes %d: allowed: at least 1", o.Lanes))
	}
	if err := client.CheckRingTransport(cmp.Or(o.RingTransport, client.RingAuto)); err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	shards := o.Job.What.Shards
	if o.Workers < 1 || o.Workers > shards {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--workers %d for what.shards %d: allowed: 1..%d",
			o.Workers, shards, shards))
	}
	o.Job.How.Workers = job.Workers{Min: 1, Max: min(o.Workers+o.Joiners, shards)}
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, err
	}
	o.Dir = dir
	if err := o.dropClusterFields(); err != nil {
		return nil, err
	}
	if !o.hasStart {
		if o.start, err = (open.Starter{Opener: opener}).ChooseStart(ctx, o.Job, o.requestStart(ctx, opener.Stores), noteWriter{show}); err != nil {
			return nil, err
		}
	}
	o.Notes = slices.Concat(o.start.Notes, o.start.Warnings, o.Notes)
	return &Plan{Options: o, Resumed: o.start.Resume, Opener: opener, Show: show}, nil
}

// dropClusterFields removes from the job what only a shared cluster can provide, and names its
// store.
func (o *Options) dropClusterFields() error {
	var none job.How
	how, dropped := &o.Job.How, []string{}
	if how.Queue != "" {
		how.Queue, dropped = "", append(dropped, "how.queue")
	}
	if how.Where != none.Where {
		how.Where, dropped = none.Where, append(dropped, "how.where")
	}
	if strings.Contains(how.Store, job.StoreID) || strings.Contains(how.Store, "{key}") {
		how.Store, dropped = "", append(dropped, "a how.store with {id} or {key} (the checkpoints go to --dir)")
	}
	if len(dropped) > 0 {
		o.Notes = append(slices.Clip(o.Notes), "a local run ignores "+strings.Join(dropped, " and "))
	}
	if err := o.Job.NameStore("", ""); err != nil {
		return exitcode.With(exitcode.Input, fmt.Errorf("%w; an empty how.store is the directory of the run", err))
	}
	return nil
}

// noteWriter writes notes to a display.
type noteWriter struct{ show *progress.Display }

// Write implements io.Writer.
func (w noteWriter) Write(b []byte) (int, error) {
	w.show.Note(string(b))
	return len(b), nil
}

// claimDir creates the directory of the run. A directory with files must be that of the run that is
// resumed, and its checkpoints must stay those of one job.
func (p *Plan) claimDir() error {
	if err := atomicfile.MkdirAll(p.Dir, 0o777); err != nil {
		return exitcode.With(exitcode.Input, fmt.Errorf("--dir: %w", err))
	}
	return p.checkDir(p.Resumed.Forked)
}

func (o *Options) checkDir(isFork bool) error {
	entries, err := ListFiles(o.Dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		err = fmt.Errorf("--dir: %w", err)
	case len(entries) == 0 || o.OwnsDir:
	case !containsRun(o.Dir, o.Resume):
		err = fmt.Errorf("--dir %s: not empty; allowed: an empty or new directory, that of the same command, or the directory that --resume names",
			o.Dir)
	case isFork:
		err = fmt.Errorf("--dir %s: has the checkpoints of another job or of an earlier version; allowed: an empty or new directory", o.Dir)
	}
	return exitcode.With(exitcode.Input, err)
}

// containsRun tells whether a run or checkpoint is in a directory.
func containsRun(dir, runURL string) bool {
	run, runErr := place.FromHere(runURL)
	outer, dirErr := place.FromHere(dir)
	return runURL != "" && runErr == nil && dirErr == nil && run.Resolve().Within(outer.Resolve())
}

// prepareStore checks the store that the job names: it must accept writes, and its checkpoints must
// be of this job. A job without a store gets a directory in the run's directory.
func (p *Plan) prepareStore(ctx context.Context) error {
	how := &p.Job.How
	if how.Store == "" {
		how.Store = filepath.Join(p.Dir, open.RunStore)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(how.Deadlines.Store))
	defer cancel()
	err := p.Opener.Stores.ProbeStore(ctx, how.Store)
	if err == nil {
		err = p.Opener.Stores.CheckStore(ctx, p.Job)
		err = p.Opener.Stores.BlameHost(ctx, err, p.Job.What, p.Program, how.Store)
	}
	if err != nil {
		return fmt.Errorf("how.store %s: %w", how.Store, err)
	}
	return nil
}
