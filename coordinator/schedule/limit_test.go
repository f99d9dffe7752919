package schedule

import (
	"testing"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// TestPauseAtLimitAdvancesMark pauses a job whose progress was never marked.
func TestPauseAtLimitAdvancesMark(t *testing.T) {
	w := newWorld(t)
	for _, line := range []string{"worker w1", "submit a limit=60", "trained a 61s", "commit a step=2 pause=yes"} {
		w.runLine(line)
		w.scheduleUntilQuiet()
	}
	if !IsPausedAtLimit(w.s.View().Job("a")) {
		t.Error("the job is not paused at its limit")
	}
	if w.runLine("change a limit=120"); IsPausedAtLimit(w.s.View().Job("a")) {
		t.Error("the job is at a limit that was raised")
	}
}

// TestIsPausedAtLimit has jobs that an earlier version has paused.
func TestIsPausedAtLimit(t *testing.T) {
	const why = "it has had workers for how.time_limit, 1m0s"
	for _, c := range []struct {
		name, reason      string
		limitMs, markedMs int64
		want              bool
	}{
		{"with a checkpoint", "paused at step 2: " + why, 60000, 55000, true},
		{"the gang was lost", "paused: " + why + "; there is no checkpoint, it will begin again", 60000, 55000, true},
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
