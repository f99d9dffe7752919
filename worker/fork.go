package worker

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// isFork tells whether the checkpoint that the generation loads is the source of a fork. The
// assignment does not say so if the job continues a checkpoint whose digest an earlier version has
// computed in another way: see isFormerJob in package open.
func (l *checkpointLoader) isFork(st *checkpoints.State) bool {
	return l.as.Fork || st.Job != l.as.spec.What.Digest()
}

// forkCheckpoint gives the replica what the job of a loaded checkpoint has learned.
func (l *checkpointLoader) forkCheckpoint(
	ctx context.Context, store checkpoints.Store, dir string, st *checkpoints.State, m *checkpoints.Manifest,
) error {
	text, err := checkpoints.ReadJob(ctx, store, dir, m)
	if err != nil {
		return err
	}
	if st.Frozen, err = checkpoints.ReadFrozen(ctx, store, dir); err != nil {
		return err
	}
	source, unreadable := job.FromCanonical(text) // Go programs may store any JSON
	w := &l.as.spec.What
	f := training.Fork{State: st, Digest: m.State}
	if unreadable == nil {
		f.Source, f.Reseeded = &source.What, source.What.Seed != w.Seed
	}
	notes, err := l.replica.ForkState(ctx, f)
	if err != nil {
		return err
	}
	if w.HasOwnOptimizer() && st.Step > 0 && st.Frozen.Outline.IsZero() {
		notes = append(notes, "the source has no "+checkpoints.OutlineName+", so buffers and frozen tensors keep the source's values even if the fork changes them")
	}
	if f.Source != nil {
		notes = append(notes, noteOrder(f.Source, w, int64(st.Step))...)
	}
	if step := int64(st.Step); !w.HasOwnOptimizer() && step > 0 {
		rate := fmt.Sprintf("the fork begins at step %d with the rate %.6g",
			step, training.LearningRate(w.Optimizer, step, int64(l.replica.Steps())))
		if old := source.What; unreadable == nil && old.Steps > 0 {
			rate += fmt.Sprintf("; its source had %.6g", training.LearningRate(old.Optimizer, step-1, old.Steps))
		}
		notes = append(notes, rate)
	}
	for _, note := range notes {
		l.replica.note(note)
	}
	return nil
}

// noteOrder says if a fork does not go on where its source stood in data that is trained in order.
func noteOrder(old, w *job.What, step int64) []string {
	if w.Program.Shuffle != job.ShuffleNone || old.Program.Shuffle != job.ShuffleNone || w.Program.Stream || old.Program.Stream {
		return nil
	}
	findNext := func(w *job.What) int64 {
		size, examples := int64(w.Shards*w.UsersPerShard), int64(w.Program.Examples)
		if !w.Program.DropLast {
			examples += size - 1
		}
		return (step - w.Program.FirstEpoch.Step) % max(examples/size, 1) * size
	}
	was, now := findNext(old), findNext(w)
	if was == now || w.Program.FirstEpoch.Step == step {
		return nil
	}
	effect := fmt.Sprintf("skips the examples %d to %d", was, now-1)
	if now < was {
		effect = fmt.Sprintf("repeats the examples %d to %d", now, was-1)
	}
	return []string{fmt.Sprintf("the fork %s, because its place in the ordered data follows from step %d and its own sizes; "+
		"to go on at example %d, keep the size of a step and of the data, or use --start-from", effect, step, was)}
}
