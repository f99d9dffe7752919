package state

import (
	"testing"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

func beginDeletionCommand(ids ...string) *logpb.Command {
	return &logpb.Command{Command: &logpb.Command_DeletionBegan{DeletionBegan: &logpb.DeletionBegan{JobIds: ids}}}
}

func endDeletionCommand(ids ...string) *logpb.Command {
	return &logpb.Command{Command: &logpb.Command_DeletionEnded{DeletionEnded: &logpb.DeletionEnded{JobIds: ids}}}
}

// TestDeletionHoldsTheStore: a job in a store that is being deleted would lose its checkpoints.
func TestDeletionHoldsTheStore(t *testing.T) {
	retry := func(id string) *logpb.Command {
		return &logpb.Command{Command: &logpb.Command_JobRetried{JobRetried: &logpb.JobRetried{JobId: id}}}
	}
	elsewhere := newDemand()
	elsewhere.Store = "/elsewhere"
	m := newCheckedState(t, upkeepCommand(), submitCommand("earlier", "", newDemand()), controlCommand("earlier", cancelAction),
		submitCommand("old", "key", newDemand()), controlCommand("old", cancelAction), submitCommand("queued", "", elsewhere))
	m.mustRefuse(beginDeletionCommand("old", "queued"), ErrState)
	if m.mustApply(endDeletionCommand("old")); m.view.Job("old") == nil {
		t.Fatal("a job without a mark is gone")
	}
	m.mustApply(beginDeletionCommand("old", "unknown", "old"))
	m.mustRefuse(retry("old"), ErrState)
	m.mustRefuse(retry("earlier"), ErrState)
	m.mustRefuse(submitCommand("new", "key", newDemand()), ErrState)
	m.mustApply(endDeletionCommand("old"))
	if r := m.mustApply(submitCommand("new", "key", newDemand())); r.Duplicate || m.view.Job("old") != nil {
		t.Errorf("the key belongs to %v", r.Job)
	}
}
