package runstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/internal/place"
)

// ReadFirst calls read for the checkpoints that a name stands for, until read finds one that is not
// damaged. It returns the origin of the name's run, or nil if that is unknown.
func (r Resolver) ReadFirst(ctx context.Context, q Request, read func(store checkpoints.Store, dir string) error) (*checkpoints.Origin, error) {
	store, dir, err := r.Open(ctx, q)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	readDir := func(dir string) error {
		return object.RetryDenied(ctx, func() error { return read(store, dir) })
	}
	if dir != "" {
		return nil, WithStoreCode(ExplainMissing(ctx, store, dir, readDir(dir)))
	}
	n, err := r.ResolveIn(ctx, store, "", q)
	if err == nil && q.Purpose == ToUse {
		var nested string
		if nested, err = n.findOnlyNested(); nested != "" {
			q.Name = nested
			return r.ReadFirst(ctx, q, read)
		}
	}
	if err == nil {
		err = n.readFirst(ctx, q, readDir)
	}
	if err == nil {
		n.warnIfUnfinished(q)
		return cmp.Or(n.Run, &Run{}).Origin, nil
	}
	if !place.Of(FindPlace(store.URL())).Within(place.Of(FindPlace(q.Name))) {
		err = fmt.Errorf("its store %s: %w", store.URL(), err)
	}
	return nil, WithStoreCode(fmt.Errorf("run %s: %w", q.Name, err))
}

// warnIfUnfinished warns a caller that reads the model of a store in which no job has ended.
// Without an origin, the store does not tell.
func (n *Named) warnIfUnfinished(q Request) {
	if q.Purpose == ToRead && n.IsStore && n.Run != nil && n.Run.Origin != nil && !n.Run.Newest().IsResult() {
		warnf(q.Warn, "no run in %s has succeeded, so it stands for an unfinished one", n.Store.URL())
	}
}

// ExplainMissing adds the likely cause to the error of a checkpoint that has no manifest.
func ExplainMissing(ctx context.Context, store checkpoints.Store, dir string, err error) error {
	if !errors.Is(err, checkpoints.ErrNotExist) {
		return err
	}
	_, missing := store.Stat(ctx, path.Join(dir, checkpoints.ManifestName))
	if !errors.Is(missing, checkpoints.ErrNotExist) || errors.Is(missing, checkpoints.ErrDenied) {
		return err
	}
	return fmt.Errorf("%w; if the checkpoint once existed, it is gone: %s", err, goneAdvice)
}

const goneAdvice = "retention or `ringleader checkpoint prune` may have deleted it"

func (n *Named) readFirst(ctx context.Context, q Request, read func(dir string) error) error {
	if n.Doubt != nil {
		return n.Doubt
	}
	if q.Purpose == ToUse && n.Run != nil {
		return n.readResult(ctx, q.Name, read)
	}
	skipped, err := checkpoints.ReadFirst(n.Checkpoints, read)
	for _, damage := range skipped {
		fmt.Fprintf(cmp.Or(q.Warn, io.Discard), "ringleader: skipped checkpoint: %v\n", damage)
	}
	if !checkpoints.IsDamage(err) {
		return err
	}
	if len(n.catalog.Listed) == 0 && isExport(ctx, n.Store) {
		return fmt.Errorf("%w; %s", err, importAdvice)
	}
	if n.Run == nil {
		return err
	}
	isEarlier := func(r *Run) bool { return r.Number() < n.Number && !n.Run.Has(r.Newest().Dir) }
	if earlier := findFirst(n.catalog.Runs, isEarlier); earlier != nil {
		return fmt.Errorf("run %d has no intact checkpoint: %w; to use the earlier run %d instead, name %s/%s",
			n.Number, err, earlier.Number(), n.Store.URL(), earlier.Newest().Dir)
	}
	return err
}

const importAdvice = "to use a file of weights, first make a checkpoint of it with `ringleader checkpoint import FILE --job JOB --out DIR`"

// isExport reports whether a place without checkpoints looks like a file of weights, or like a
// folder with one. It only chooses the advice in an error.
func isExport(ctx context.Context, store checkpoints.Store) bool {
	files, _ := store.List(ctx, "") // without a listing, there is less advice
	return slices.ContainsFunc(append(files, checkpoints.Info{Name: store.URL()}), func(f checkpoints.Info) bool {
		return slices.Contains([]string{".safetensors", ".pt", ".pth", ".ckpt"}, path.Ext(f.Name))
	})
}
