package open

import (
	"context"
	"fmt"
	"path"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
)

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
