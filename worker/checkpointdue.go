package worker

import (
	"time"

	"github.com/ringleader-dev/ringleader/worker/saver"
)

// wantsCheckpoint tells whether this member asks the gang for a checkpoint after the present step.
// Rank 0 asks for those at fixed steps. Any member asks for one by time: rank 0 may have just
// joined, and not know how old the last one is.
func (g *generation) wantsCheckpoint() bool {
	next, interval := g.replica.StateStep()+1, time.Duration(g.spec.How.Checkpoint.Interval)
	if next >= g.lastStep() {
		return false
	}
	if g.rank == 0 && g.spec.How.StoresStep(int64(next)) {
		if !g.ranking.needsCheckpoint(next) && g.saver.Busy() {
			g.saver.ReportSkipped(next, saver.ErrBusy)
			return false
		}
		return true
	}
	if g.replica.lastCheckpoint.IsZero() {
		g.replica.lastCheckpoint = time.Now()
	}
	return interval > 0 && time.Since(g.replica.lastCheckpoint) >= interval && !g.saver.Busy()
}
