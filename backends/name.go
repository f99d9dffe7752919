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
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
)

// This file decides which checkpoint a name means. OpenRun finds the store, ListRun ranks its
// checkpoints, and readNamed takes the first one that is intact. Retention and deletion use none of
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
	if hasRunStore(dir) {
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

// ListRun returns the checkpoints that a result of OpenRun stands for, newest first. A store stands
// for its direct children. Only if none of them is complete does it stand for the checkpoints below
// it, with a warning. warn may be nil.
func ListRun(ctx context.Context, store checkpoints.Store, dir string, warn io.Writer) ([]checkpoints.Found, error) {
	if dir != "" {
		return []checkpoints.Found{{Dir: dir, Committed: true}}, nil
	}
	warn = cmp.Or(warn, io.Discard)
	all, err := checkpoints.List(ctx, store, "")
	own := slices.DeleteFunc(slices.Clone(all), isNested)
	if slices.ContainsFunc(own, isCommitted) {
		if err = preferLaterRun(ctx, store, own, warn); err == nil && warn != io.Discard {
			warnOfShorterRun(ctx, store, own, warn)
		}
		return own, err
	}
	if !errors.Is(err, checkpoints.ErrUnavailable) {
		if _, err := store.Stat(ctx, checkpoints.ManifestName); err == nil {
			return []checkpoints.Found{{Committed: true}}, nil
		}
	}
	if i := slices.IndexFunc(all, isCommitted); i >= 0 {
		fmt.Fprintf(warn, "ringleader: warning: %s has no checkpoint of its own, so it stands for those below it; the newest is %s\n",
			printable.Escape(store.URL()), printable.Escape(all[i].Dir))
	}
	return all, err
}

func isNested(f checkpoints.Found) bool    { return path.Base(f.Dir) != f.Dir }
func isCommitted(f checkpoints.Found) bool { return f.Committed }

// preferLaterRun sorts the checkpoints of the highest step by their runs, if there are several.
func preferLaterRun(ctx context.Context, store checkpoints.Store, found []checkpoints.Found, warn io.Writer) error {
	tied := found[slices.IndexFunc(found, isCommitted):]
	if end := slices.IndexFunc(tied, func(f checkpoints.Found) bool { return f.Step != tied[0].Step }); end > 0 {
		tied = tied[:end]
	}
	if !slices.ContainsFunc(tied[1:], isCommitted) {
		return nil
	}
	runs := map[string]int{}
	for _, f := range tied {
		origin, err := checkpoints.ReadOrigin(ctx, store, f.Dir)
		if err != nil && !checkpoints.IsDamage(err) {
			return err
		} else if f.Committed {
			runs[f.Dir] = origin.RunNumber()
		}
	}
	slices.SortStableFunc(tied, func(a, b checkpoints.Found) int { return cmp.Compare(runs[b.Dir], runs[a.Dir]) })
	fmt.Fprintf(warn, "ringleader: warning: %s has checkpoints of several runs at step %d, and stands for %s\n",
		printable.Escape(store.URL()), tied[0].Step, tied[0].Dir)
	return nil
}

// warnOfShorterRun warns if the checkpoint that was written last belongs to a later run than the
// one with the highest step. It is silent if the store fails, which the caller's next read reports.
func warnOfShorterRun(ctx context.Context, store checkpoints.Store, found []checkpoints.Found, warn io.Writer) {
	objects, _ := store.List(ctx, "")
	var last checkpoints.Info
	for _, o := range objects {
		if dir, file, _ := strings.Cut(o.Name, "/"); file == checkpoints.OriginName && checkpoints.IsDir(dir) && o.Modified.After(last.Modified) {
			last = o
		}
	}
	highest, latest := found[slices.IndexFunc(found, isCommitted)].Dir, path.Dir(last.Name)
	if last.Name == "" || latest == highest {
		return
	}
	chosen, err := checkpoints.ReadOrigin(ctx, store, highest)
	if other, _ := checkpoints.ReadOrigin(ctx, store, latest); err == nil && other.RunNumber() > chosen.RunNumber() {
		fmt.Fprintf(warn, "ringleader: warning: %s stands for its highest step, %s, which is of an earlier run; the latest run has %s\n",
			printable.Escape(store.URL()), highest, latest)
	}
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
	found, err := ListRun(ctx, store, "", warn)
	if err == nil {
		skipped, err = checkpoints.ReadFirst(found, readDir)
	}
	for _, s := range skipped {
		fmt.Fprintf(warn, "ringleader: skipped checkpoint: %v\n", s)
	}
	if err != nil {
		return nil, WithStoreCode(fmt.Errorf("run %s: %w", runURL, err))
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

// ReadOrigin returns the origin of a checkpoint, or nil if it is missing or damaged.
func (o Opener) ReadOrigin(ctx context.Context, checkpointURL string) (*checkpoints.Origin, error) {
	store, dir, err := o.OpenRun(ctx, checkpointURL)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	origin, err := checkpoints.ReadOrigin(ctx, store, dir)
	if checkpoints.IsDamage(err) {
		return nil, nil
	}
	return origin, WithStoreCode(err)
}
