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
	"github.com/ringleader-dev/ringleader/internal/jobdiff"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/internal/runstore"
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
	return o.checkOwner(ctx, storeURL, digest, nil)
}

// CheckStore is CheckOwner for the store of a job. It also refuses checkpoints that the job's
// program has made with other modules.
func (o Opener) CheckStore(ctx context.Context, spec job.Spec) error {
	return o.checkOwner(ctx, spec.How.Store, spec.What.Digest(), &spec.What)
}

func (o Opener) checkOwner(ctx context.Context, storeURL string, digest ringleader.Digest, what *job.What) error {
	store, err := o.OpenStore(ctx, storeURL)
	if err != nil {
		return err
	}
	defer store.Close()
	named, err := runstore.Resolver{}.ResolveIn(ctx, store, "", runstore.Request{})
	if err != nil {
		return WithStoreCode(err)
	}
	for i, f := range named.ListAll() {
		c := &Checkpoint{storeURL: storeURL, dir: f.Dir}
		read := func() (err error) {
			if c.Manifest, _, err = checkpoints.ReadManifest(ctx, store, f.Dir); err != nil {
				return err
			}
			if what == nil || c.Manifest.Job == digest && what.Program.Files == "" {
				return nil
			}
			if err = c.keepJobText(ctx, store); checkpoints.IsDamage(err) {
				return nil // the manifest's digest decides
			}
			return err
		}
		err := read()
		if i == 0 && err != nil { // the others may all be archived, and are not worth a wait
			err = object.RetryDenied(ctx, read)
		}
		if checkpoints.IsDamage(err) || errors.Is(err, checkpoints.ErrDenied) {
			continue // unfinished, damaged or archived: an older checkpoint decides
		} else if err != nil {
			return WithStoreCode(err)
		}
		if m := c.Manifest; m.Job != digest && !o.differsOnlyInStart(ctx, what, c) {
			changed := ""
			if what != nil {
				changed = o.describeDifference(ctx, *what, c)
			}
			return refuseOwner(f.Dir, fmt.Sprintf("the job with digest %s, this job's is %s%s", m.Job, digest, changed))
		}
		if what != nil && what.Program.Files != "" && o.readJob(ctx, c) == nil {
			if edited := jobdiff.NameEdited(what.Program, c.Job.What.Program); edited != "" {
				return refuseOwner(f.Dir, "a job with other code (changed: "+edited+")")
			}
		}
		return nil
	}
	return nil
}

// CheckRemoteStore calls CheckStore for the store of a job that other machines train. Only the
// workers must reach the store, so that an unreadable store is no error, but a note on warn.
func (o Opener) CheckRemoteStore(ctx context.Context, spec job.Spec, warn io.Writer) error {
	limited, cancel := context.WithTimeout(ctx, time.Duration(spec.How.Deadlines.Store))
	defer cancel()
	err := o.CheckStore(limited, spec)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, checkpoints.ErrOtherJob), ctx.Err() != nil:
		return fmt.Errorf("how.store %s: %w", spec.How.Store, err)
	}
	fmt.Fprintf(warn, "note: how.store %s cannot be read from here: %v\n", spec.How.Store, err)
	return nil
}

func refuseOwner(dir, owner string) error {
	return exitcode.With(exitcode.Input, fmt.Errorf("%w: its newest checkpoint, %s, is of %s; want a store for each job",
		checkpoints.ErrOtherJob, dir, owner))
}

// differsOnlyInStart reports whether a job, which may be nil, is the job of a checkpoint with other
// initial weights. That is a new run of the same job, as a fork of another source is.
func (o Opener) differsOnlyInStart(ctx context.Context, what *job.What, c *Checkpoint) bool {
	if what == nil || o.readJob(ctx, c) != nil {
		return false
	}
	withItsStart := *what
	withItsStart.Start = c.Job.What.Start
	return withItsStart.Digest() == c.Manifest.Job
}
