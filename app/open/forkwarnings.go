package open

import (
	"context"
	"fmt"
	"path"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
)

// checkFork compares an opened fork with the checkpoint that it continues.
func (st Starter) checkFork(ctx context.Context, w job.What, sourceURL string) (warnings []string, _ error) {
	source, err := st.Opener.Stores.PeekCheckpoint(ctx, sourceURL)
	if err != nil {
		return nil, nil // Go programs may store any JSON as their job
	}
	was, step := source.Job.What, source.Manifest.Step
	if !w.HasProgram() {
		return st.warnOfFork(ctx, w, source), checkBatchOfFork(was, w, step)
	}
	found := program.ObjectToForkOrder(ctx, was, w, step)
	if err := w.Program.Waivers().Check(found...); err != nil {
		return nil, err
	}
	return append(st.warnOfFork(ctx, w, source), w.Program.Waivers().NoteUnneeded(found, objection.ForkEpochs)...), nil
}

// checkBatchOfFork refuses the fork of a built-in model that would miscount its epochs. Such a job
// has no waivers, but what.steps says the same without the claim.
func checkBatchOfFork(source, fork job.What, step ringleader.Step) error {
	was, now := source.Shards*source.UsersPerShard, fork.Shards*fork.UsersPerShard
	if fork.Epochs == 0 || step == 0 || was == now {
		return nil
	}
	return exitcode.With(exitcode.Input, fmt.Errorf("what.epochs is %d, but the fork has a batch of %d instead of %d, "+
		"and would count its source's %d steps as steps of that size; want what.steps, or --start-from with the epochs that are left",
		fork.Epochs, now, was, step))
}

// warnOfFork says what a fork loses of its source: its place in the data, and its best checkpoint.
func (st Starter) warnOfFork(ctx context.Context, w job.What, source *Checkpoint) []string {
	warnings := program.WarnOfForkOrder(ctx, source.Job.What, w, source.Manifest.Step)
	if source.Job.Metric() == (job.Best{}) {
		return warnings
	}
	run, err := st.Opener.Stores.FindRun(ctx, source.URL, nil)
	if err != nil {
		return warnings
	}
	defer run.Store.Close()
	ranked, _, err := run.ListBest(ctx)
	if err != nil || len(ranked) == 0 { // the source has no scores yet
		return warnings
	}
	best, patience := ranked[0], ""
	if w.Stop != (job.Stop{}) {
		patience = ", and what.stop.patience counts from the fork"
	}
	return append(warnings, printable.Escape(fmt.Sprintf("the fork leaves its source's best checkpoint behind: step %d with %s %.6g, in %s. "+
		"Its own step-best may be worse%s", best.Step, best.Metric, best.Value, JoinURL(run.Store.URL(), path.Base(best.Dir)), patience)))
}
