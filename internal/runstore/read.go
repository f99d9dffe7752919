package runstore

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/place"
)

// ReadFirst calls read for the checkpoints that a name stands for, until read finds one that is not
// damaged. It returns the origin of the name's run, or nil if that is unknown.
func (r Resolver) ReadFirst(ctx context.Context, q Request, read func(store checkpoints.Store, dir string) error) (*checkpoints.Origin, error) {
	store, dir, err := r.Locate(ctx, q.Name)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	readDir := func(dir string) error { return read(store, dir) }
	if dir != "" {
		return nil, WithStoreCode(readDir(dir))
	}
	n, err := r.ResolveIn(ctx, store, "", q)
	if err == nil {
		err = n.readFirst(readDir, q.Warn)
	}
	if err == nil {
		return cmp.Or(n.Run, &Run{}).Origin, nil
	}
	if !place.Of(FindPlace(store.URL())).Within(place.Of(FindPlace(q.Name))) {
		err = fmt.Errorf("its store %s: %w", store.URL(), err)
	}
	return nil, WithStoreCode(fmt.Errorf("run %s: %w", q.Name, err))
}

func (n *Named) readFirst(read func(dir string) error, warn io.Writer) error {
	if n.Doubt != nil {
		return n.Doubt
	}
	skipped, err := checkpoints.ReadFirst(n.Checkpoints, read)
	for _, damage := range skipped {
		fmt.Fprintf(cmp.Or(warn, io.Discard), "ringleader: skipped checkpoint: %v\n", damage)
	}
	return err
}
