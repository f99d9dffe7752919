package schedule

import (
	"testing"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

func TestIsPausedAtLimit(t *testing.T) {
	const why = "it has had workers for how.time_limit, 1m0s"
	for _, c := range []struct {
		name, reason      string
		limitMs, markedMs int64
		want              bool
	}{
		{"with a checkpoint", "paused at step 2: " + why, 60000, 55000, true},
		{"the gang was lost", pausedText(&logpb.Job{WishReason: why}), 60000, 55000, true},
		{"a lower limit", "paused at step 2: " + why, 30000, 55000, true},
		{"a higher limit", "paused at step 2: " + why, 120000, 55000, false},
		{"no limit", "paused at step 2: " + why, 0, 55000, false},
		{"by a person", "paused at step 2", 60000, 55000, false},
		{"a person's name", "paused by " + why + " before it ran", 60000, 0, false},
	} {
		j := &logpb.Job{
			State: logpb.JobState_JOB_STATE_PAUSED, Reason: c.reason,
			Demand: &logpb.Demand{TimeLimitMs: c.limitMs}, Mark: &logpb.Mark{TrainedMs: c.markedMs},
		}
		if got := IsPausedAtLimit(j); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
