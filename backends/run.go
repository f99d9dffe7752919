package backends

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/project"
	"github.com/ringleader-dev/ringleader/job"
)

// Names in the directory of a local run.
const (
	RunStore = "store"    // the checkpoints, unless the job has a how.store
	RunJob   = "job.json" // the job in canonical form
)

// OpenRun opens the store of a run, or of a single checkpoint. runURL is the directory of a local
// run, the URL of a run's store, or the URL of a checkpoint. dir is the checkpoint's directory in
// the store, and empty for a run.
func (o Opener) OpenRun(ctx context.Context, runURL string) (store checkpoints.Store, dir string, err error) {
	runURL = strings.TrimRight(runURL, "/")
	if parent, name := splitURL(runURL); checkpoints.IsDir(name) {
		// A run's directory has its checkpoints in a store. Other folders may have them directly.
		if path, err := LocalPath(runURL); err == nil && IsLocal(runURL) && !o.isRelayed(runURL) {
			if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
				found, _ := storeOfRun(parent)
				parent = cmp.Or(found, parent)
			}
		}
		store, err = o.OpenStore(ctx, parent)
		return store, name, err
	}
	if IsLocal(runURL) && !o.isRelayed(runURL) {
		if runURL, err = storeOfRun(runURL); err != nil {
			return nil, "", err
		}
	}
	store, err = o.OpenStore(ctx, runURL)
	return store, "", err
}

// storeOfRun finds the store of a local directory: the directory itself, its folder RunStore, or
// the how.store of the job in RunJob.
func storeOfRun(runURL string) (string, error) {
	dir, err := LocalPath(runURL)
	if err != nil {
		return "", err
	}
	if s, err := os.Stat(filepath.Join(dir, RunStore)); err == nil && s.IsDir() {
		return filepath.Join(dir, RunStore), nil
	}
	if _, err := os.Stat(dir); err != nil {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("run %s: %w", runURL, err))
	}
	if _, err := os.Stat(filepath.Join(dir, checkpoints.ManifestName)); err == nil {
		return dir, nil // a renamed checkpoint, which has a RunJob too
	}
	text, err := os.ReadFile(filepath.Join(dir, RunJob))
	if errors.Is(err, fs.ErrNotExist) {
		return dir, nil
	}
	var spec job.Spec
	if err == nil {
		spec, err = job.FromCanonical(bytes.TrimSpace(text))
	}
	if err != nil {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("run %s: its %s: %w", runURL, RunJob, err))
	}
	return spec.How.Store, nil
}

// Checkpoint is a loaded checkpoint.
type Checkpoint struct {
	State    *checkpoints.State // nil from VerifyCheckpoint
	Manifest *checkpoints.Manifest
	URL      string
	RunURL   string   // of the call that loaded the checkpoint
	Job      job.Spec // only from LoadCheckpointWithJob

	storeURL, dir string // where it was read; a renamed copy is not at URL
}

// LoadCheckpoint loads one checkpoint, or the newest good checkpoint of a run. Newer, damaged
// checkpoints of the run are named on warn.
func (o Opener) LoadCheckpoint(ctx context.Context, runURL string, warn io.Writer) (*Checkpoint, error) {
	return o.readCheckpoint(ctx, runURL, warn, true)
}

// VerifyCheckpoint is like LoadCheckpoint, but needs no memory for the state, and leaves it out.
func (o Opener) VerifyCheckpoint(ctx context.Context, runURL string, warn io.Writer) (*Checkpoint, error) {
	return o.readCheckpoint(ctx, runURL, warn, false)
}

func (o Opener) readCheckpoint(ctx context.Context, runURL string, warn io.Writer, keep bool) (*Checkpoint, error) {
	store, dir, err := o.OpenRun(ctx, runURL)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	c := &Checkpoint{RunURL: runURL, storeURL: store.URL()}
	read := func(dir string) (err error) {
		c.dir = dir
		if keep {
			c.State, c.Manifest, err = checkpoints.Load(ctx, store, dir)
		} else if problems := checkpoints.Verify(ctx, store, dir); len(problems) > 0 {
			err = fmt.Errorf("load checkpoint: %w", problems[0])
		} else {
			c.Manifest, _, err = checkpoints.ReadManifest(ctx, store, dir)
		}
		return err
	}
	var skipped []error
	if dir != "" {
		err = read(dir)
	} else {
		skipped, err = checkpoints.ReadNewest(ctx, store, "", read)
	}
	for _, s := range skipped {
		fmt.Fprintf(warn, "ringleader: skipped checkpoint: %v\n", s)
	}
	if err != nil && dir == "" {
		err = fmt.Errorf("run %s: %w", runURL, err)
	}
	if err != nil {
		return nil, WithStoreCode(err)
	}
	c.URL = JoinURL(store.URL(), cmp.Or(dir, c.Manifest.Dir()))
	return c, nil
}

// LoadCheckpointWithJob also reads the job that the checkpoint stores.
func (o Opener) LoadCheckpointWithJob(ctx context.Context, runURL string, warn io.Writer) (*Checkpoint, error) {
	c, err := o.LoadCheckpoint(ctx, runURL, warn)
	if err != nil {
		return nil, err
	}
	if err := o.readJob(ctx, c); err != nil {
		return c, err
	}
	o.preferProjectCopy(ctx, c)
	return c, nil
}

// preferProjectCopy lets the job of a checkpoint name the copy of its project in the checkpoint's
// store, if there is one. The uploaded archive goes with its cluster.
func (o Opener) preferProjectCopy(ctx context.Context, c *Checkpoint) {
	p := &c.Job.What.Program
	if p.Archive == "" {
		return
	}
	if store, _, err := o.reopenCheckpoint(ctx, c); err == nil {
		defer store.Close()
		if _, err := store.Stat(ctx, project.NameCopy(p.Archive)); err == nil {
			p.Archive = JoinURL(store.URL(), project.NameCopy(p.Archive))
		}
	}
}

// readJob reads the job that a checkpoint stores.
func (o Opener) readJob(ctx context.Context, c *Checkpoint) error {
	text, err := o.readJobText(ctx, c)
	if err != nil {
		return err
	}
	if c.Job, err = job.FromCanonical(text); err != nil {
		return exitcode.With(exitcode.Input, fmt.Errorf("job of %s: %w", c.URL, err))
	}
	return nil
}

// reopenCheckpoint opens the store of a checkpoint, and returns its directory there.
func (o Opener) reopenCheckpoint(ctx context.Context, c *Checkpoint) (checkpoints.Store, string, error) {
	if c.storeURL == "" {
		return o.OpenRun(ctx, c.URL)
	}
	store, err := o.OpenStore(ctx, c.storeURL)
	return store, c.dir, err
}

func (o Opener) readJobText(ctx context.Context, c *Checkpoint) ([]byte, error) {
	store, dir, err := o.reopenCheckpoint(ctx, c)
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
