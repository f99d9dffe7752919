package coordinator

import (
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// trackedJob is what the leader knows of a job beyond the log. It belongs to the leader's loop.
// The fields are grouped by how long they last, and a zero value means that nothing is known.
type trackedJob struct {
	// Until the cluster forgets the job:
	progress *rpcpb.Progress // the newest report, which may be from an earlier generation
	taken    *rpcpb.Progress // see takeLastProgress

	// Until the job commits a checkpoint:
	wasAhead bool // a worker has come from a gang that the log has lost

	// Until the job ends:
	trained *stopwatch

	// While the job has a gang:
	marked   *mark           // the last progress that was written to the log
	paces    map[string]pace // by worker
	unstored time.Time       // see schedule.View.Unstored

	// For one generation:
	halt  *rpcpb.Waiting     // why the gang makes no steps
	parts *partsOfGeneration // the checkpoints that are being written
	links gangLinks
}

// trackJob returns the leader's record of a job, and creates it if there is none.
func (l *leadership) trackJob(id string) *trackedJob {
	t := l.jobs[id]
	if t == nil {
		t = &trackedJob{}
		l.jobs[id] = t
	}
	return t
}

// forgetPast drops what no longer applies to the job in its present state.
func (t *trackedJob) forgetPast(j *logpb.Job) {
	if state.Ended(j) {
		t.trained = nil
	}
	var generation uint64 // 0: the job has no gang
	if state.Live(j) {
		generation = state.Current(j).Number
	}
	if generation == 0 {
		t.marked = nil
		t.paces = nil
		t.unstored = time.Time{}
	}
	if t.halt.GetGeneration() != generation {
		t.halt = nil
	}
	if t.parts != nil && t.parts.generation != generation {
		t.parts = nil
	}
	if t.links.generation != generation {
		t.links = gangLinks{}
	}
}
