package backends

import (
	"bytes"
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
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
)

// This file decides which checkpoint a name means. OpenRun finds the store, chooseRun the run in
// it, and readNamed takes the first one that is intact. Retention and deletion use none of
// them, so they never touch a renamed copy or follow a link.

// maxLinks bounds a chain of symbolic links, as the kernel does.
const maxLinks = 40

// OpenRun opens the store of a run, or of a single checkpoint. runURL is the directory of a local
// run, the URL of a run's store, or the URL of a checkpoint. A folder with a manifest is a
// checkpoint whatever it is called, and so is a link to one. dir is the checkpoint's directory in
// the store, and empty for a run.
func (o Opener) OpenRun(ctx context.Context, runURL string) (store checkpoints.Store, dir string, err error) {
	runURL = strings.TrimRight(runURL, "/")
	if IsLocal(runURL) && !o.isRelayed(runURL) {
		if runURL, err = locateRun(runURL); err != nil {
			return nil, "", err
		}
	}
	parent, name := splitURL(runURL)
	if checkpoints.IsDir(name) {
		store, err = o.OpenStore(ctx, parent)
		return store, name, err
	}
	if store, err = o.OpenStore(ctx, runURL); err != nil || o.isRelayed(runURL) {
		return store, "", err
	}
	if _, err := store.Stat(ctx, checkpoints.ManifestName); errors.Is(err, checkpoints.ErrUnavailable) {
		store.Close()
		return nil, "", WithStoreCode(fmt.Errorf("run %s: %w", runURL, err))
	} else if err != nil {
		return store, "", nil
	}
	// Large constants are stored beside a checkpoint. If that folder is off limits, ListRun finds
	// the checkpoint at the root of its own store.
	if outer, err := o.OpenStore(ctx, parent); err == nil {
		store.Close()
		return outer, name, nil
	}
	return store, "", nil
}

// locateRun returns the store or the checkpoint that a name on this machine stands for.
func locateRun(runURL string) (string, error) {
	full, err := LocalPath(runURL)
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(filepath.Join(full, checkpoints.ManifestName)); err == nil && !hasRunStore(full) {
		for range maxLinks {
			full = followLink(full)
		}
		return full, nil
	}
	parent, name := splitURL(runURL)
	if !checkpoints.IsDir(name) {
		return storeOfRun(runURL, full)
	}
	// A run's directory has its checkpoints in a store. Other folders may have them directly.
	if _, err := os.Stat(full); errors.Is(err, fs.ErrNotExist) {
		if found, _ := storeOfRun(parent, filepath.Dir(full)); found != "" && found != filepath.Dir(full) {
			return JoinURL(found, name), nil
		}
	}
	return runURL, nil
}

func hasRunStore(dir string) bool {
	s, err := os.Stat(filepath.Join(dir, RunStore))
	return err == nil && s.IsDir()
}

// storeOfRun finds the store of a local directory: the directory itself, its folder RunStore, or
// the how.store of the job in RunJob.
func storeOfRun(runURL, dir string) (string, error) {
	// After a change of how.store, the folder still has the checkpoints from before.
	trained := readTrained(dir)
	hasMoved := trained != nil && trained[0].Outside && trained[0].Result != ""
	if hasRunStore(dir) && !hasMoved {
		return filepath.Join(dir, RunStore), nil
	}
	if _, err := os.Stat(dir); err != nil {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("run %s: %w", runURL, err))
	}
	if _, err := os.Stat(filepath.Join(dir, checkpoints.IndexName)); err == nil {
		return dir, nil // a copy of a checkpoint, whose RunJob names the store of the original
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

// readNamed returns the first checkpoint of a name that read does not find damaged.
func (o Opener) readNamed(
	ctx context.Context, runURL string, warn io.Writer, read func(checkpoints.Store, *Checkpoint) error,
) (*Checkpoint, error) {
	store, dir, err := o.OpenRun(ctx, runURL)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	var c *Checkpoint
	readDir := func(dir string) error {
		c = &Checkpoint{URL: strings.TrimSuffix(JoinURL(store.URL(), dir), "/"), RunURL: runURL, storeURL: store.URL(), dir: dir}
		return read(store, c)
	}
	if dir != "" {
		if err := readDir(dir); err != nil {
			return nil, WithStoreCode(err)
		}
		return c, nil
	}
	var skipped []error
	run, err := o.chooseRun(ctx, store, "", runURL, warn)
	if err == nil {
		err = run.doubt
	}
	if err == nil {
		skipped, err = checkpoints.ReadFirst(run.Checkpoints, readDir)
	}
	for _, s := range skipped {
		fmt.Fprintf(warn, "ringleader: skipped checkpoint: %v\n", s)
	}
	if err != nil && !place.Of(FindPlace(store.URL())).Within(place.Of(FindPlace(runURL))) {
		err = fmt.Errorf("its store %s: %w", store.URL(), err)
	}
	if err != nil {
		return nil, WithStoreCode(fmt.Errorf("run %s: %w", runURL, err))
	}
	if run.run != nil {
		c.run = run.run.Origin
	}
	return c, nil
}

// PeekCheckpoint is like LoadCheckpointWithJob, but neither loads nor verifies the state.
func (o Opener) PeekCheckpoint(ctx context.Context, runURL string) (*Checkpoint, error) {
	return o.readNamed(ctx, runURL, io.Discard, func(store checkpoints.Store, c *Checkpoint) (err error) {
		if c.Manifest, _, err = checkpoints.ReadManifest(ctx, store, c.dir); err != nil {
			return err
		}
		return o.readJob(ctx, c)
	})
}

// ReadOrigin returns the origin of a checkpoint, or nil if it is missing or cannot be read.
func (o Opener) ReadOrigin(ctx context.Context, checkpointURL string) (*checkpoints.Origin, error) {
	store, dir, err := o.OpenRun(ctx, checkpointURL)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	origin, err := checkpoints.ReadOrigin(ctx, store, dir)
	if checkpoints.IsDamage(err) || errors.Is(err, checkpoints.ErrDenied) {
		return nil, nil
	}
	return origin, WithStoreCode(err)
}
