package checkpoints

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader"
)

// StaleAfter is the age at which an unfinished checkpoint counts as abandoned. It is much longer
// than clocks differ.
const StaleAfter = time.Hour

// Sweeper is a store that can abort unfinished writes, which List does not show.
type Sweeper interface {
	// Sweep aborts the unfinished writes of names that start with prefix and began before a time.
	// It returns their number.
	Sweep(ctx context.Context, prefix string, before time.Time) (int, error)
}

// Collect removes the files of dead writers in a directory ("" is the root of the store), and
// returns the directories that it removed. It removes a checkpoint without a manifest if its step
// is before the given step and all of its files are older than before. It also aborts unfinished
// writes that began earlier than before. The caller ensures that no living writer of such a step
// has been silent since then. Collect checks each file again before it removes the file, so that it
// keeps a checkpoint that a worker has begun to write again. Each part of the work may need another
// permission, so a failure ends only its part; the error joins all failures.
func Collect(
	ctx context.Context, store Store, under string, step ringleader.Step, before time.Time,
) (removed []string, err error) {
	prefix := joinPath(under, "")
	var failures []error
	if s, ok := store.(Sweeper); ok {
		if _, err := s.Sweep(ctx, prefix, before); err != nil {
			failures = append(failures, fmt.Errorf("collect unfinished writes: %w", err))
		}
	}
	objects, err := store.List(ctx, prefix)
	if err != nil {
		failures = append(failures, fmt.Errorf("collect unfinished checkpoints: %w", err))
	}
	for len(objects) > 0 {
		// Objects are sorted by name, so the files of a directory are neighbours.
		dir, n := path.Dir(objects[0].Name), 1
		for n < len(objects) && path.Dir(objects[n].Name) == dir {
			n++
		}
		files := slices.DeleteFunc(slices.Clone(objects[:n]), func(f Info) bool { return !IsFile(f.Name) })
		objects = objects[n:]
		if s, ok := parseDir(dir); !ok || len(files) == 0 || s >= step || dir != prefix+path.Base(dir) {
			continue
		}
		gone, err := removeStale(ctx, store, files, before)
		if err != nil {
			failures = append(failures, fmt.Errorf("collect unfinished checkpoint %s: %w", dir, err))
			if errors.Is(err, ErrUnavailable) {
				break
			}
		}
		if gone {
			removed = append(removed, dir)
		}
	}
	return removed, errors.Join(failures...)
}

// removeStale removes the files of a directory if none is a manifest and all are old.
func removeStale(ctx context.Context, store Store, files []Info, before time.Time) (bool, error) {
	for _, f := range files {
		if path.Base(f.Name) == ManifestName || !f.Modified.Before(before) {
			return false, nil
		}
	}
	for _, f := range files {
		if _, err := store.Stat(ctx, path.Join(path.Dir(f.Name), ManifestName)); !errors.Is(err, ErrNotExist) {
			return false, err
		}
		switch now, err := store.Stat(ctx, f.Name); {
		case errors.Is(err, ErrNotExist):
			continue
		case err != nil:
			return false, err
		case !now.Modified.Before(before):
			return false, nil
		}
		if err := store.Delete(ctx, f.Name); err != nil {
			return false, err
		}
	}
	return true, nil
}
