package schedule

import (
	"cmp"
	"math"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// People take turns within a queue and a priority: a round has at most one job of each person, so a
// colleague's job does not wait for a whole sweep. The rounds are the tags of self-clocked fair
// queueing, with equal costs. A job keeps its round, and so its place.

// ChooseRound returns the round of a person's job that joins a queue with a priority. That is the
// current round, or the one after the person's other jobs. Ended jobs that have run count too, so
// a stream of short jobs cannot pass a waiting job for ever.
func ChooseRound(v state.View, person string, d *logpb.Demand) uint64 {
	begun, waiting, own := uint64(0), uint64(math.MaxUint64), uint64(0)
	for j := range v.Jobs() {
		hasBegun := len(j.Generations) > 0
		if state.Ended(j) && !hasBegun || j.Demand.Queue != d.Queue || j.Demand.Priority != d.Priority || j.Demand.Device != d.Device {
			continue
		}
		round := j.Demand.Admission.GetRound()
		if j.Owner == person {
			own = max(own, round+1)
		}
		if hasBegun {
			begun = max(begun, round)
		} else if j.State == logpb.JobState_JOB_STATE_QUEUED {
			waiting = min(waiting, round)
		}
	}
	if waiting == math.MaxUint64 {
		waiting = 0
	}
	return max(own, begun, waiting)
}

// compareTurns orders the jobs of a queue: by priority, then by round. Their age decides the rest.
func compareTurns(a, b *logpb.Job) int {
	return cmp.Or(cmp.Compare(b.Demand.Priority, a.Demand.Priority),
		cmp.Compare(a.Demand.Admission.GetRound(), b.Demand.Admission.GetRound()))
}
