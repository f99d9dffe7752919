package open

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/jobview"
)

// ProbeStore checks that a store can keep checkpoints. A job that cannot store checkpoints would go
// on training and only report each failure, so commands probe the store before they start a job.
func (s Stores) ProbeStore(ctx context.Context, storeURL string) error {
	store, err := s.OpenStore(ctx, storeURL)
	if err != nil {
		return err
	}
	defer store.Close()
	if err := checkpoints.Probe(ctx, store, "command"); err != nil && !errors.Is(err, checkpoints.ErrCannotDelete) {
		return WithStoreCode(err)
	}
	return nil
}

// CheckStore returns an error if the newest checkpoint in a job's store belongs to another job, or
// if the job's program has made it with other modules. Two jobs in one store would look like one
// run. An empty store is accepted.
func (s Stores) CheckStore(ctx context.Context, spec job.Spec) error {
	store, err := s.OpenStore(ctx, spec.How.Store)
	if err != nil {
		return err
	}
	defer store.Close()
	// A job that has written the last checkpoint owns the store. That saves reading each origin.
	var refusal error
	if last := findLastWritten(ctx, store); last != "" {
		if err := s.checkWriter(ctx, store, last, spec.What); err == nil {
			return nil
		} else if errors.Is(err, checkpoints.ErrOtherJob) {
			refusal = err
		}
	}
	named, err := runstore.Resolver{}.ResolveIn(ctx, store, "", runstore.Request{})
	if err != nil {
		return WithStoreCode(err)
	}
	for _, f := range named.ListAll() {
		err := s.checkWriter(ctx, store, f.Dir, spec.What)
		if checkpoints.IsDamage(err) || errors.Is(err, checkpoints.ErrDenied) {
			continue // unfinished, damaged or archived: an older checkpoint decides
		}
		return WithStoreCode(err)
	}
	return refusal
}

// findLastWritten returns the directory of a store's last checkpoint, or "" if that is unknown.
func findLastWritten(ctx context.Context, store checkpoints.Store) (dir string) {
	files, _ := store.List(ctx, "") // the caller lists the store again
	var last time.Time
	for _, f := range files {
		folder, name, _ := strings.Cut(f.Name, "/")
		if name == checkpoints.ManifestName && checkpoints.IsDir(folder) && !f.Modified.Before(last) {
			dir = folder
			last = f.Modified
		}
	}
	return dir
}

// checkWriter returns an error unless a checkpoint is of a job.
func (s Stores) checkWriter(ctx context.Context, store checkpoints.Store, dir string, what job.What) error {
	m, _, err := checkpoints.ReadManifest(ctx, store, dir)
	if err != nil {
		return err
	}
	c := &Checkpoint{Manifest: m, storeURL: store.URL(), dir: dir}
	// Without the job, the manifest's digest decides.
	if err := c.keepJobText(ctx, store); errors.Is(err, checkpoints.ErrUnavailable) {
		return err
	}
	if digest := what.Digest(); m.Job != digest && !s.differsOnlyInStart(ctx, what, c) {
		changed := s.describeDifference(ctx, what, c)
		return refuseOwner(dir, fmt.Sprintf("the job with digest %s, this job's is %s%s", m.Job, digest, changed))
	}
	if what.Program.Files != "" && s.readJob(ctx, c) == nil {
		if edited := jobview.NameEdited(what.Program, c.Job.What.Program); edited != "" {
			return refuseOwner(dir, "a job with other code (changed: "+edited+")")
		}
	}
	return nil
}

// CheckRemoteStore calls CheckStore for the store of a job that other machines train. Only the
// workers must reach the store, so that an unreadable store is no error, but a note on warn.
func (s Stores) CheckRemoteStore(ctx context.Context, spec job.Spec, warn io.Writer) error {
	limited, cancel := context.WithTimeout(ctx, time.Duration(spec.How.Deadlines.Store))
	defer cancel()
	err := s.CheckStore(limited, spec)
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

// differsOnlyInStart reports whether a job is the job of a checkpoint with other initial weights.
// That is a new run of the same job, as a fork of another source is.
func (s Stores) differsOnlyInStart(ctx context.Context, what job.What, c *Checkpoint) bool {
	if s.readJob(ctx, c) != nil {
		return false
	}
	what.Start = c.Job.What.Start
	return what.Digest() == c.Manifest.Job
}
