package open

import (
	"context"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
)

// openOrigin returns the checkpoint whose stream a job continues, or nil, and the step at which the
// job begins. The caller closes the origin's store.
func (j Opening) openOrigin(ctx context.Context, w *job.What) (*program.Origin, ringleader.Step, error) {
	if !w.Program.Stream || j.Resumed == "" {
		return nil, 0, nil
	}
	stores := j.Opener.Stores
	// FindResume names damaged checkpoints.
	c, err := stores.readCheckpoint(ctx, j.newRequest(j.Resumed, io.Discard), false)
	if err != nil {
		return nil, 0, err
	}
	// Go programs may store any JSON as their job.
	if stores.readJob(ctx, c) != nil || !c.Job.What.Program.Stream {
		return nil, c.Manifest.Step, nil
	}
	store, dir, err := stores.reopenCheckpoint(ctx, c)
	if err != nil {
		return nil, 0, err
	}
	positions, err := checkpoints.ReadPositions(ctx, store, dir, c.Manifest)
	if err != nil || positions == nil && j.Forks { // such a fork has nothing to go on from
		store.Close()
		return nil, c.Manifest.Step, WithStoreCode(err)
	}
	origin := &program.Origin{What: c.Job.What, State: c.Manifest.State, Positions: positions, Store: store, Fork: j.Forks}
	return origin, c.Manifest.Step, nil
}

// useRun returns a function like training.Host.UseStore for the run of a checkpoint.
func (s Stores) useRun(c *Checkpoint) func(context.Context, func(context.Context, checkpoints.Store) error) error {
	return func(ctx context.Context, do func(context.Context, checkpoints.Store) error) error {
		store, _, err := s.reopenCheckpoint(ctx, c)
		if err != nil {
			return err
		}
		defer store.Close()
		return do(ctx, store)
	}
}

// StoreParts writes the list of a stream's parts to the store of a local run. d, which may be nil,
// describes the program that PinData has opened for the job. In a cluster a worker writes the list:
// see job.Pin.File.
func (s Stores) StoreParts(ctx context.Context, spec job.Spec, d *program.Description) error {
	file, err := d.PackParts(&spec.What)
	if err != nil || file.Name == "" {
		return err
	}
	store, err := s.OpenStore(ctx, spec.How.Store)
	if err == nil {
		defer store.Close()
		err = checkpoints.WriteObject(ctx, store, file.Name, []byte(file.Content), false)
	}
	if err != nil {
		return fmt.Errorf("how.store %s: write the list of the stream's parts: %w", spec.How.Store, WithStoreCode(err))
	}
	return nil
}

// ReadPasses returns the lowest and the highest pass of the shards in the checkpoint of a stream,
// from 1 on, or nil.
func (s Stores) ReadPasses(ctx context.Context, storeURL, dir string) []int64 {
	store, err := s.OpenStore(ctx, storeURL)
	if err != nil {
		return nil
	}
	defer store.Close()
	m, _, err := checkpoints.ReadManifest(ctx, store, dir)
	if err != nil {
		return nil
	}
	positions, _ := checkpoints.ReadPositions(ctx, store, dir, m)
	return ListPasses(positions)
}

// ListPasses is ReadPasses for positions. It is nil if all shards have ended.
func ListPasses(positions []checkpoints.Position) []int64 {
	if lowest, highest, isOpen := checkpoints.FindPasses(positions); isOpen {
		return []int64{lowest + 1, highest + 1}
	}
	return nil
}

// FormatPasses returns a result of ListPasses as a text for people.
func FormatPasses(passes []int64) string {
	text := fmt.Sprintf("%d to %d", passes[0], passes[1])
	if passes[0] == 1 {
		text += "; pass 1 has not ended, so examples may be untrained: what.epochs trains all before a job succeeds"
	}
	return text
}
