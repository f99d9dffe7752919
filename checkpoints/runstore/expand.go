package runstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// Open opens the store behind any form of name. dir is the directory of the checkpoint that the
// name selects, and empty if it names a whole run.
func (r Resolver) Open(ctx context.Context, q Request) (store checkpoints.Store, dir string, _ error) {
	url, err := r.Expand(ctx, q)
	if err != nil {
		return nil, "", err
	}
	return r.locate(ctx, url)
}

// Expand replaces RUN/step-best, RUN/step-last or RUN/step-00000300 by the URL of that checkpoint.
// It returns any other name unchanged. The checkpoints of a job come from its record: see
// runname.Name.LookUp.
func (r Resolver) Expand(ctx context.Context, q Request) (string, error) {
	name := runname.Parse(q.Name)
	if !name.NeedsLookup() || q.Job != nil || r.IsRelayed(q.Name) {
		return q.Name, nil
	}
	isFolder := r.Exists(ctx, q.Name)
	if isFolder && name.Kind == runname.ByStep {
		return q.Name, nil
	}
	url, err := r.lookUp(ctx, name, q.Warn)
	switch {
	case isFolder && errors.Is(err, checkpoints.ErrUnavailable):
	case isFolder && err != nil:
		warnf(q.Warn, "%s stands for the folder of that name: %v", q.Name, err)
		return q.Name, nil
	case isFolder && FindPlace(url) != FindPlace(q.Name):
		warnf(q.Warn, "%s stands for %s, and not for the folder of that name", q.Name, path.Base(url))
	}
	return url, err
}

// Exists reports whether a place has files. A store, or a copy of a checkpoint, can have any name.
func (r Resolver) Exists(ctx context.Context, url string) bool {
	store, dir, err := r.locate(ctx, url)
	if err != nil {
		return false
	}
	defer store.Close()
	if dir != "" {
		return true
	}
	files, _ := store.List(ctx, "") // the lookup that follows reports the store's errors
	return len(files) > 0
}

// lookUp returns the URL of the checkpoint that a name selects in a store.
func (r Resolver) lookUp(ctx context.Context, name runname.Name, warn io.Writer) (string, error) {
	q := Request{Name: name.Run, Warn: warn}
	if name.Kind == runname.ByRecency {
		q.Purpose = ToWatch
	}
	n, err := r.Resolve(ctx, q)
	if err != nil {
		return "", err
	}
	defer n.Store.Close()
	newest := slices.IndexFunc(n.Checkpoints, isCommitted)
	if newest < 0 && n.Doubt == nil {
		return "", WithStoreCode(fmt.Errorf("run %s: find a checkpoint: %w", name.Run, checkpoints.ErrNotExist))
	}
	if name.Kind == runname.ByRecency {
		if n.Doubt != nil {
			return "", WithStoreCode(n.Doubt)
		}
		return n.Store.URL() + "/" + n.Checkpoints[newest].Dir, nil
	}
	if name.Kind == runname.ByStep {
		dir, err := n.FindStep(ringleader.Step(name.Step))
		return n.Store.URL() + "/" + dir, err
	}
	ranked, notes, err := n.ListBest(ctx)
	if err != nil {
		return "", err
	}
	for _, note := range notes {
		fmt.Fprintln(cmp.Or(warn, io.Discard), "note:", printable.Escape(note))
	}
	return n.Store.URL() + "/" + ranked[0].Dir, nil
}
