package open

import (
	"context"
	"errors"
	"io"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/internal/object"
)

// Names returns the resolver behind all methods that take the name of a run.
func (s Stores) Names() runstore.Resolver {
	return runstore.Resolver{OpenStore: s.OpenStore, IsRelayed: s.isRelayed, Follower: s.follower}
}

// Following returns stores for one goroutine that reads one name again and again, as a server
// does. The name follows the new checkpoints of its run, but changes to another run only once that
// run has completed. Until then it stands for no checkpoint if the first run is gone.
func (s Stores) Following(warn io.Writer) Stores {
	s.follower = &runstore.Follower{Warn: warn}
	return s
}

func toResume(name, ownStore string, warn io.Writer) runstore.Request {
	return runstore.Request{Name: name, Purpose: runstore.ToResume, OwnStore: ownStore, Warn: warn}
}

func toUse(name string, warn io.Writer) runstore.Request {
	return runstore.Request{Name: name, Purpose: runstore.ToUse, Warn: warn}
}

// OpenRun opens the store of a run, or of a single checkpoint. runURL is the directory of a local
// run, the URL of a run's store, or the URL of a checkpoint. A folder with a manifest is a
// checkpoint whatever it is called, and so is a link to one. dir is the checkpoint's directory in
// the store, and empty for a run.
func (s Stores) OpenRun(ctx context.Context, runURL string) (store checkpoints.Store, dir string, err error) {
	return s.Names().Open(ctx, runstore.Request{Name: runURL})
}

// readNamed returns the first checkpoint of a name that read does not find damaged.
func (s Stores) readNamed(ctx context.Context, q runstore.Request, read func(checkpoints.Store, *Checkpoint) error) (*Checkpoint, error) {
	var c *Checkpoint
	origin, err := s.Names().ReadFirst(ctx, q, func(store checkpoints.Store, dir string) error {
		c = &Checkpoint{URL: strings.TrimSuffix(JoinURL(store.URL(), dir), "/"), RunURL: q.Name, storeURL: store.URL(), dir: dir}
		return read(store, c)
	})
	if err != nil {
		return nil, err
	}
	c.run = origin
	return c, nil
}

// PeekCheckpoint is like LoadCheckpointWithJob, but neither loads nor verifies the state.
func (s Stores) PeekCheckpoint(ctx context.Context, runURL string) (*Checkpoint, error) {
	return s.peekNamed(ctx, runstore.Request{Name: runURL})
}

// PeekResumed is PeekCheckpoint for the --resume of a job with a store, which may be empty.
func (s Stores) PeekResumed(ctx context.Context, runURL, ownStore string) (*Checkpoint, error) {
	return s.peekNamed(ctx, toResume(runURL, ownStore, nil))
}

func (s Stores) peekNamed(ctx context.Context, q runstore.Request) (*Checkpoint, error) {
	return s.readNamed(ctx, q, func(store checkpoints.Store, c *Checkpoint) (err error) {
		if c.Manifest, _, err = checkpoints.ReadManifest(ctx, store, c.dir); err != nil {
			return err
		}
		return s.readJob(ctx, c)
	})
}

// ReadOrigin returns the origin of a checkpoint, or nil if it is missing or cannot be read.
func (s Stores) ReadOrigin(ctx context.Context, checkpointURL string) (*checkpoints.Origin, error) {
	store, dir, err := s.OpenRun(ctx, checkpointURL)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	var origin *checkpoints.Origin
	err = object.RetryDenied(ctx, func() error {
		origin, err = checkpoints.ReadOrigin(ctx, store, dir)
		return err
	})
	if checkpoints.IsDamage(err) || errors.Is(err, checkpoints.ErrDenied) {
		return nil, nil
	}
	return origin, WithStoreCode(err)
}
