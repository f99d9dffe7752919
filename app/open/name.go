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
func (o Opener) Names() runstore.Resolver {
	return runstore.Resolver{OpenStore: o.OpenStore, IsRelayed: o.isRelayed, Follower: o.follower}
}

// Following returns an opener for one goroutine that reads one name again and again, as a server
// does. The name follows the new checkpoints of its run, but changes to another run only once that
// run has completed. Until then it stands for no checkpoint if the first run is gone.
func (o Opener) Following(warn io.Writer) Opener {
	o.follower = &runstore.Follower{Warn: warn}
	return o
}

// newRequest returns the request of an exported method, whose caller may have set OwnStore.
func (o Opener) newRequest(name string, warn io.Writer) runstore.Request {
	if o.OwnStore != "" {
		return toResume(name, o.OwnStore, warn)
	}
	return runstore.Request{Name: name, Warn: warn}
}

func toResume(name, ownStore string, warn io.Writer) runstore.Request {
	return runstore.Request{Name: name, Purpose: runstore.ToResume, OwnStore: ownStore, Warn: warn}
}

// OpenRun opens the store of a run, or of a single checkpoint. runURL is the directory of a local
// run, the URL of a run's store, or the URL of a checkpoint. A folder with a manifest is a
// checkpoint whatever it is called, and so is a link to one. dir is the checkpoint's directory in
// the store, and empty for a run.
func (o Opener) OpenRun(ctx context.Context, runURL string) (store checkpoints.Store, dir string, err error) {
	return o.Names().Open(ctx, runstore.Request{Name: runURL})
}

// readNamed returns the first checkpoint of a name that read does not find damaged.
func (o Opener) readNamed(ctx context.Context, q runstore.Request, read func(checkpoints.Store, *Checkpoint) error) (*Checkpoint, error) {
	var c *Checkpoint
	origin, err := o.Names().ReadFirst(ctx, q, func(store checkpoints.Store, dir string) error {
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
func (o Opener) PeekCheckpoint(ctx context.Context, runURL string) (*Checkpoint, error) {
	return o.peekNamed(ctx, o.newRequest(runURL, nil))
}

// PeekResumed is PeekCheckpoint for the --resume of a job with a store, which may be empty.
func (o Opener) PeekResumed(ctx context.Context, runURL, ownStore string) (*Checkpoint, error) {
	return o.peekNamed(ctx, toResume(runURL, ownStore, nil))
}

func (o Opener) peekNamed(ctx context.Context, q runstore.Request) (*Checkpoint, error) {
	return o.readNamed(ctx, q, func(store checkpoints.Store, c *Checkpoint) (err error) {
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
