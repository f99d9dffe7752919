package runstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
)

// This file finds the store behind a path or URL. Retention and deletion do not use it, so they
// never touch a renamed copy or follow a link.

// maxLinks bounds a chain of symbolic links, as the kernel does.
const maxLinks = 40

// locate opens the store of a run, or of a single checkpoint. runURL is the directory of a local
// run, the URL of a run's store, or the URL of a checkpoint. A folder with a manifest is a
// checkpoint whatever it is called, and so is a link to one. dir is the checkpoint's directory in
// the store, and empty for a run.
func (r Resolver) locate(ctx context.Context, runURL string) (store checkpoints.Store, dir string, err error) {
	runURL = strings.TrimRight(runURL, "/")
	if !r.IsRelayed(runURL) {
		if runURL, err = locateRun(runURL); err != nil {
			return nil, "", err
		}
	}
	parent, name := SplitURL(runURL)
	if checkpoints.IsDir(name) {
		store, err = r.OpenStore(ctx, parent)
		return store, name, err
	}
	if store, err = r.OpenStore(ctx, runURL); err != nil || r.IsRelayed(runURL) {
		return store, "", err
	}
	if _, err := store.Stat(ctx, checkpoints.ManifestName); errors.Is(err, checkpoints.ErrUnavailable) {
		store.Close()
		return nil, "", WithStoreCode(fmt.Errorf("run %s: %w", runURL, err))
	} else if err != nil {
		return store, "", nil
	}
	// Large constants are stored beside a checkpoint. If that folder is off limits, Resolve finds
	// the checkpoint at the root of its own store.
	if outer, err := r.OpenStore(ctx, parent); err == nil {
		store.Close()
		return outer, name, nil
	}
	return store, "", nil
}

// locateRun returns the store or the checkpoint that a name on this machine stands for.
func locateRun(runURL string) (string, error) {
	full := findFolder(runURL)
	if full == "" {
		return runURL, nil
	}
	if _, err := os.Stat(filepath.Join(full, checkpoints.ManifestName)); err == nil && !hasRunStore(full) {
		for range maxLinks {
			full = FollowLink(full)
		}
		return full, nil
	}
	parent, name := SplitURL(runURL)
	if !checkpoints.IsDir(name) {
		return storeOfRun(runURL, full)
	}
	// A run's directory has its checkpoints in a store. Other folders may have them directly.
	if _, err := os.Stat(full); errors.Is(err, fs.ErrNotExist) {
		if found, _ := storeOfRun(parent, filepath.Dir(full)); found != "" && found != filepath.Dir(full) {
			return found + "/" + name, nil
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
	trained := ReadTrained(dir)
	hasMoved := trained != nil && trained[0].Outside && trained[0].Result != ""
	if hasRunStore(dir) && !hasMoved {
		return filepath.Join(dir, RunStore), nil
	}
	if info, err := os.Stat(dir); err != nil {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("run %s: %w", runURL, err))
	} else if !info.IsDir() {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("run %s: it is a file, expected the folder of a run or of a checkpoint; %s", runURL, importAdvice))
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

// FollowLink returns the target of a place that is a symbolic link, because a link such as
// "current" soon names another run. Links among the folders above stay, since other machines may
// have them with other targets.
func FollowLink(name string) string {
	path := findFolder(name)
	target, err := os.Readlink(path)
	if err != nil {
		return name
	}
	if filepath.IsAbs(target) {
		return target
	}
	if !filepath.IsLocal(target) { // .. starts at the real folder
		return FindPlace(path)
	}
	return filepath.Join(filepath.Dir(path), target)
}

// LocateInStore tells whether a name stands for a store, or for one of its checkpoints.
func LocateInStore(name, storeURL string) (isStore, isCheckpoint bool) {
	if name == "" || storeURL == "" {
		return false, false
	}
	found, _ := locateRun(strings.TrimRight(name, "/")) // a new store does not exist yet
	name = cmp.Or(found, name)
	name, storeURL = FindPlace(name), FindPlace(storeURL)
	parent, dir := SplitURL(name)
	return name == storeURL, checkpoints.IsDir(dir) && FindPlace(parent) == storeURL
}

// SplitURL splits a path or URL at its last slash.
func SplitURL(storeURL string) (parent, name string) {
	i := strings.LastIndexByte(storeURL, '/')
	if i < 0 {
		return ".", storeURL
	}
	if i == 0 {
		return "/", storeURL[1:]
	}
	return storeURL[:i], storeURL[i+1:]
}

// FindPlace returns the place of a store, which several URLs may name: the path without symbolic
// links, as this machine sees it, or the URL in S3.
func FindPlace(storeURL string) string {
	p, _ := place.FromHere(storeURL) // a URL that names no place stays as it is
	return cmp.Or(p.Resolve().String(), storeURL)
}

// WithStoreCode attaches an exit code to an error of a store or of its content: Unreachable if the
// store did not answer, else Input.
func WithStoreCode(err error) error {
	switch {
	case errors.Is(err, context.Canceled):
		return exitcode.With(exitcode.Interrupted, err)
	case errors.Is(err, checkpoints.ErrUnavailable):
		return exitcode.With(exitcode.Unreachable, err)
	}
	return exitcode.With(exitcode.Input, err)
}

// findFolder returns the absolute path of a name on this machine, and "" for any other name.
func findFolder(name string) string {
	p, err := place.FromHere(name)
	if err != nil || name == "" || !p.IsFolder() {
		return ""
	}
	return p.String()
}

// CountFiles returns the number of files that this machine finds in the store of a run.
func (r Resolver) CountFiles(ctx context.Context, storeURL string) (int, error) {
	store, _, err := r.locate(ctx, storeURL)
	if err != nil {
		return 0, err
	}
	defer store.Close()
	files, err := store.List(ctx, "")
	return len(files), err
}
