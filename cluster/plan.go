package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/backends"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/job"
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
	Lanes        int    // of each worker; 0: the default
	Joiners      int    // workers that a Hook may start later
	Resume       string // run or checkpoint to continue from; empty: none
	Fork         bool   // allow a checkpoint of another job
	// Program describes the program that was opened for Job, if any. It has the parts of a stream.
	Program *program.Description

	// Notes are what the user should know about Job. The run shows them first, and in its report.
	Notes []string

	LivePage bool // serve the page of the run while it trains

	RaftHeartbeat time.Duration // see Config
	RingClear     bool          // see Config
	Environment   []string      // see Config

	earlier ringleader.Digest // of the job that ContinueRun has found in Dir; 0: none
}

// Plan is a run that NewPlan has checked before any process starts.
type Plan struct {
	Options
	Resumed backends.Resume
	Opener  backends.Opener
	Show    *progress.Display
}

// NewPlan checks the options and loads the checkpoint to continue from. NewPlan changes nothing on
// disk. show displays the run.
func NewPlan(ctx context.Context, opener backends.Opener, o Options, show *progress.Display) (*Plan, error) {
	if o.Coordinators != 1 && o.Coordinators != 3 && o.Coordinators != 5 {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--coordinators %d: allowed: 1, 3, 5", o.Coordinators))
	}
	if o.Lanes < 0 {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--lanes %d: allowed: at least 1", o.Lanes))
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
	if now := o.Job.What.Digest(); o.earlier != 0 && o.earlier != now {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("--dir %s: not empty: its run has the job digest %s, and this job %s; "+
			"allowed: an empty or new directory, or the same job", dir, o.earlier, now))
	}
	resumed, err := opener.FindResume(ctx, o.Job, o.Resume, o.Fork, noteWriter{show})
	if err != nil {
		return nil, err
	}
	return &Plan{Options: o, Resumed: resumed, Opener: opener, Show: show}, nil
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
	entries, err := os.ReadDir(p.Dir)
	switch {
	case err != nil:
		err = fmt.Errorf("--dir: %w", err)
	case len(entries) == 0 || p.OwnsDir:
	case !containsRun(p.Dir, p.Resume):
		err = fmt.Errorf("--dir %s: not empty; allowed: an empty or new directory, that of the same command, or the directory that --resume names",
			p.Dir)
	case p.Resumed.Forked:
		err = fmt.Errorf("--dir %s: has the checkpoints of another job or of an earlier version; allowed: an empty or new directory", p.Dir)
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
		how.Store = filepath.Join(p.Dir, backends.RunStore)
		return nil
	}
	if err := p.Job.NameStore("", ""); err != nil {
		return exitcode.With(exitcode.Input, fmt.Errorf("%w; an empty how.store is the directory of the run", err))
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(how.Deadlines.Store))
	defer cancel()
	err := p.Opener.ProbeStore(ctx, how.Store)
	if err == nil {
		err = p.Opener.CheckStore(ctx, p.Job)
	}
	if err != nil {
		return fmt.Errorf("how.store %s: %w", how.Store, err)
	}
	return nil
}
