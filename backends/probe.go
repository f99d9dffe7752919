package backends

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
)

// ProbeStore checks that a store can keep checkpoints. A job that cannot store checkpoints would go
// on training and only report each failure, so commands probe the store before they start a job.
func (o Opener) ProbeStore(ctx context.Context, storeURL string) error {
	store, err := o.OpenStore(ctx, storeURL)
	if err != nil {
		return err
	}
	defer store.Close()
	if err := checkpoints.Probe(ctx, store, "command"); err != nil && !errors.Is(err, checkpoints.ErrCannotDelete) {
		return WithStoreCode(err)
	}
	return nil
}

// CheckOwner returns an error if the newest checkpoint of a store belongs to another job. Two
// jobs in one store would look like one run. An empty store is accepted.
func (o Opener) CheckOwner(ctx context.Context, storeURL string, digest ringleader.Digest) error {
	store, err := o.OpenStore(ctx, storeURL)
	if err != nil {
		return err
	}
	defer store.Close()
	return checkOwner(ctx, store, digest)
}

func checkOwner(ctx context.Context, store checkpoints.Store, digest ringleader.Digest) error {
	found, err := checkpoints.List(ctx, store, "")
	if err != nil {
		return WithStoreCode(err)
	}
	for _, f := range found {
		m, _, err := checkpoints.ReadManifest(ctx, store, f.Dir)
		if checkpoints.IsDamage(err) {
			continue // unfinished or damaged: an older checkpoint decides
		} else if err != nil {
			return WithStoreCode(err)
		}
		if m.Job != digest {
			return exitcode.With(exitcode.Input, &ownerError{f.Dir, m.Job, digest})
		}
		return nil
	}
	return nil
}

// CheckRemoteStore calls CheckOwner for the store of a job that other machines train. Only the
// workers must reach the store, so that an unreadable store is no error, but a note on warn.
func (o Opener) CheckRemoteStore(ctx context.Context, spec job.Spec, warn io.Writer) error {
	limited, cancel := context.WithTimeout(ctx, time.Duration(spec.How.Deadlines.Store))
	defer cancel()
	err := o.CheckOwner(limited, spec.How.Store, spec.What.Digest())
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(*ownerError)), ctx.Err() != nil:
		return fmt.Errorf("how.store %s: %w", spec.How.Store, err)
	}
	fmt.Fprintf(warn, "note: how.store %s cannot be read from here: %v\n", spec.How.Store, err)
	return nil
}

// ownerError says that a store holds the checkpoints of another job.
type ownerError struct {
	Dir         string            // newest checkpoint
	Owner, Want ringleader.Digest // job digests
}

func (e *ownerError) Error() string {
	return fmt.Sprintf("its newest checkpoint, %s, is of the job with digest %s, this job's is %s; "+
		"want a store for each job", e.Dir, e.Owner, e.Want)
}
