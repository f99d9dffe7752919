package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// TestRestoredJobAdoptsItsCheckpoints: the backup knows the steps 20 and 30. The store has lost 20,
// and has later steps, and step 10 of an earlier run.
func TestRestoredJobAdoptsItsCheckpoints(t *testing.T) {
	m := newRunningJob(t)
	m.mustApply(commitCommand("a", 1, 20, "d20", false, false))
	m.mustApply(commitCommand("a", 1, 30, "d30", false, false))
	found := func(generation uint64, steps ...int64) *logpb.Command {
		c := &logpb.CheckpointsFound{JobId: "a", Generation: generation}
		for _, step := range steps {
			c.Checkpoints = append(c.Checkpoints, commitCommand("a", 1, step, fmt.Sprint("d", step), false, false).GetCheckpointCommitted().Checkpoint)
		}
		return &logpb.Command{Command: &logpb.Command_CheckpointsFound{CheckpointsFound: c}}
	}
	if !m.mustApply(found(1, 40)).Duplicate {
		t.Error("a job that was not restored has adopted a checkpoint")
	}
	m.MarkRestored()
	m.mustRefuse(found(2, 40), ErrStale)
	m.mustApply(found(1, 10, 30, 40, 50))
	if again := m.mustApply(found(1, 60)); !again.Duplicate || !slices.Equal(keptSteps(m), []int64{30, 40, 50}) {
		t.Errorf("the job has the steps %v; want 30, 40 and 50", keptSteps(m))
	}
}
