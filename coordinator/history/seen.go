package history

import (
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// SeenEvents remembers the events of a job that were shown. The zero value has seen none.
type SeenEvents struct {
	times map[uint64]int64 // by number
}

// SelectNew returns the events of a job's history that differ from those of the call before. The
// number alone does not tell, because a restored coordinator uses numbers again.
func (s *SeenEvents) SelectNew(history []*rpcpb.Event) (unseen []*rpcpb.Event) {
	times := make(map[uint64]int64, len(history))
	for _, e := range history {
		if seen, isKnown := s.times[e.Number]; !isKnown || seen != e.TimeMs {
			unseen = append(unseen, e)
		}
		times[e.Number] = e.TimeMs
	}
	s.times = times
	return unseen
}

// RepeatsError reports whether an event only has the error with which a command is about to end.
func RepeatsError(j *rpcpb.JobInfo, e *rpcpb.Event) bool {
	return j.State == rpcpb.JobState_JOB_STATE_FAILED && e.Detail.GetKind() == KindFailed && e.TimeMs == j.EndedMs
}
