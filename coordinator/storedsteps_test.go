package coordinator

import (
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

func TestLiveRetentionNeedsStoredSteps(t *testing.T) {
	for _, c := range []struct {
		before, now job.Checkpoint
		isRefused   bool
	}{
		{job.Checkpoint{}, job.Checkpoint{Keep: 9}, false},
		{job.Checkpoint{}, job.Checkpoint{KeepEvery: 100}, true},
		{job.Checkpoint{}, job.Checkpoint{KeepBest: 1}, true},
		{job.Checkpoint{Every: 10}, job.Checkpoint{KeepEvery: 100, KeepBest: 1}, false},
		{job.Checkpoint{KeepEvery: 100}, job.Checkpoint{KeepEvery: 200}, false},
		{job.Checkpoint{KeepEvery: 100}, job.Checkpoint{KeepEvery: 150}, true},
		{job.Checkpoint{KeepBest: 1}, job.Checkpoint{KeepBest: 3, KeepEvery: 100}, false},
	} {
		before := job.How{Checkpoint: c.before, Evaluate: job.Evaluate{Every: 50}}
		if err := checkStoredSteps(&before, &c.now); (err != nil) != c.isRefused {
			t.Errorf("from %+v to %+v: %v", c.before, c.now, err)
		}
	}
}
