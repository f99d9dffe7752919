package open

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
)

// Names in the directory of a local run.
const (
	RunStore   = runstore.RunStore   // the checkpoints, unless the job has a how.store
	RunJob     = runstore.RunJob     // the job in canonical form
	RunNumber  = runstore.RunNumber  // the number of its last run
	RunHistory = runstore.RunHistory // all runs that it has trained
)

// Checkpoint is a loaded checkpoint.
type Checkpoint struct {
	State    *checkpoints.State // nil from VerifyCheckpoint
	Manifest *checkpoints.Manifest
	URL      string
	RunURL   string   // of the call that loaded the checkpoint
	Job      job.Spec // only from LoadCheckpointWithJob

	storeURL, dir string              // where it was read
	run           *checkpoints.Origin // of the run that RunURL means; nil: unknown
	// jobText is read with the checkpoint. Checks skip a job that they cannot decode, and a failed
	// read must not pass for one.
	jobText string
}

// LoadCheckpoint loads one checkpoint, or the newest good checkpoint of a run. Newer, damaged
// checkpoints of the run are named on warn.
func (s Stores) LoadCheckpoint(ctx context.Context, runURL string, warn io.Writer) (*Checkpoint, error) {
	return s.readCheckpoint(ctx, runstore.Request{Name: runURL, Warn: warn}, true)
}

// VerifyCheckpoint is like LoadCheckpoint, but needs no memory for the state, and leaves it out.
func (s Stores) VerifyCheckpoint(ctx context.Context, runURL string, warn io.Writer) (*Checkpoint, error) {
	return s.readCheckpoint(ctx, runstore.Request{Name: runURL, Warn: warn}, false)
}

func (s Stores) readCheckpoint(ctx context.Context, q runstore.Request, keep bool) (*Checkpoint, error) {
	return s.readNamed(ctx, q, func(store checkpoints.Store, c *Checkpoint) (err error) {
		if keep {
			c.State, c.Manifest, err = checkpoints.Load(ctx, store, c.dir)
		} else if problems := checkpoints.Verify(ctx, store, c.dir); len(problems) > 0 {
			err = fmt.Errorf("load checkpoint: %w", problems[0])
		} else {
			c.Manifest, _, err = checkpoints.ReadManifest(ctx, store, c.dir)
		}
		if err == nil {
			err = c.keepJobText(ctx, store)
		}
		return err
	})
}

func (c *Checkpoint) keepJobText(ctx context.Context, store checkpoints.Store) error {
	text, err := checkpoints.ReadJob(ctx, store, c.dir, c.Manifest)
	if err == nil {
		c.jobText = string(text)
	}
	return err
}

// LoadCheckpointWithJob also reads the job that the checkpoint stores.
func (s Stores) LoadCheckpointWithJob(ctx context.Context, runURL string, warn io.Writer) (*Checkpoint, error) {
	return s.loadWithJob(ctx, runstore.Request{Name: runURL, Warn: warn})
}

// LoadResult is LoadCheckpoint for a caller that hands the model on. The name of a run then stands
// only for the checkpoint with which the run has succeeded. Without one, the error wraps
// runname.ErrNoResult.
func (s Stores) LoadResult(ctx context.Context, runURL string, warn io.Writer) (*Checkpoint, error) {
	return s.readCheckpoint(ctx, toUse(runURL, warn), true)
}

// LoadResultWithJob also reads the job that the result stores.
func (s Stores) LoadResultWithJob(ctx context.Context, runURL string, warn io.Writer) (*Checkpoint, error) {
	return s.loadWithJob(ctx, toUse(runURL, warn))
}

func (s Stores) loadWithJob(ctx context.Context, q runstore.Request) (*Checkpoint, error) {
	c, err := s.readCheckpoint(ctx, q, true)
	if err != nil {
		return nil, err
	}
	if err := s.readJob(ctx, c); err != nil {
		return c, err
	}
	s.preferProjectCopy(ctx, c)
	return c, nil
}

// preferProjectCopy lets the job of a checkpoint name the copy of its project in the checkpoint's
// store, if there is one. The uploaded archive goes with its cluster.
func (s Stores) preferProjectCopy(ctx context.Context, c *Checkpoint) {
	p := &c.Job.What.Program
	if p.Archive == "" {
		return
	}
	if store, _, err := s.reopenCheckpoint(ctx, c); err == nil {
		defer store.Close()
		if _, err := store.Stat(ctx, project.NameCopy(p.Archive)); err == nil {
			p.Archive = JoinURL(store.URL(), project.NameCopy(p.Archive))
		}
	}
}

// readJob reads the job that a checkpoint stores.
func (s Stores) readJob(ctx context.Context, c *Checkpoint) error {
	text, err := s.readJobText(ctx, c)
	if err != nil {
		return err
	}
	if c.Job, err = job.FromCanonical(text); err != nil {
		return exitcode.With(exitcode.Input, fmt.Errorf("job of %s: %w", c.URL, err))
	}
	return nil
}

// reopenCheckpoint opens the store of a checkpoint, and returns its directory there.
func (s Stores) reopenCheckpoint(ctx context.Context, c *Checkpoint) (checkpoints.Store, string, error) {
	if c.storeURL == "" {
		return s.OpenRun(ctx, c.URL)
	}
	store, err := s.OpenStore(ctx, c.storeURL)
	return store, c.dir, err
}

func (s Stores) readJobText(ctx context.Context, c *Checkpoint) ([]byte, error) {
	if c.jobText != "" {
		return []byte(c.jobText), nil
	}
	store, dir, err := s.reopenCheckpoint(ctx, c)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	text, err := checkpoints.ReadJob(ctx, store, dir, c.Manifest)
	if err != nil {
		return nil, WithStoreCode(err)
	}
	return text, nil
}

// CheckModel refuses the checkpoint of a program which may not run, or which makes no embeddings,
// for commands that compute with the network.
func (o Opener) CheckModel(c *Checkpoint) error {
	switch w := c.Job.What; {
	case w.HasProgram() && w.Data == "":
		return exitcode.With(exitcode.Input, errors.New("its network is a program with data of its own; "+
			"want a model of users and items. Python opens the checkpoint: docs/guides/trainer/programs.md"))
	case w.HasProgram() && !o.Programs:
		return exitcode.With(exitcode.Usage,
			errors.New("its network is a program, which is code of those who trained it; run it with --allow-programs"))
	}
	return nil
}
