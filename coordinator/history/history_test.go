package history

import (
	"errors"
	"slices"
	"testing"
)

// TestSentencesOfEarlierVersions reads sentences as version c3b923f1 wrote them.
func TestSentencesOfEarlierVersions(t *testing.T) {
	for text, want := range map[string]Detail{
		"submitted by failed":                                           {Kind: KindSubmitted},
		"changed by ann: how.queue=lost":                                {Kind: KindChanged},
		"checkpoint at step 20 committed: step-00000020-0a":             {Kind: KindCheckpoint, Step: 20},
		"checkpoint at step 20 skipped: worker w-1: disk: is full":      {Kind: KindCheckpointFailed, Worker: "w-1", Step: 20},
		"final checkpoint at step 9: worker a tries again: denied":      {Kind: KindCheckpointFailed, Cause: CauseFinal, Worker: "a", Step: 9},
		"evaluation at step 7: failed_share 0.5":                        {Kind: KindEvaluation, Step: 7, Result: "failed_share 0.5"},
		"paused at step 2: it has had workers for how.time_limit, 1m0s": {Kind: KindPaused, Cause: CauseTimeLimit, Step: 2},
		"stored at step 6 and queued again; job job-x gets the workers": {Kind: KindQueued, Cause: CauseStored, Job: "job-x", Step: 6},
		"failed: no worker can train this job: worker a: no data":       {Kind: KindFailed, Cause: CauseUnable, Worker: "a"},
		"failed: worker a: " + BrokenRecord:                             {Kind: KindFailed, Cause: CauseReported, Worker: "a"},
		"failed: " + BrokenRecord + ": no demand":                       {Kind: KindFailed, Cause: CauseBrokenRecord},
		"generation 1: started at step 0 on a, b":                       {Kind: KindGeneration, Cause: CauseStarted, Generation: 1},
		"generation 3: worker a drained; worker b lost: reset; joined: c; resumed at step 41 on c": {
			Kind: KindGeneration, Cause: CauseLost, Worker: "b", Step: 41, Generation: 3,
		},
		"generation 2: worker a reports: checkpoint does not load; no worker holds the state; resumed at step 4 on a": {
			Kind: KindGeneration, Cause: CauseReported, Step: 4, Generation: 2,
		},
		"something else": {Kind: KindNote},
	} {
		if got := Parse(text); got != want {
			t.Errorf("%q: %+v, want %+v", text, got, want)
		}
	}
	got := ParseCauses("a, b go to job j of queue ads; joined: c; resumed at step 6 on c, d")
	want := []Detail{
		{Kind: KindGeneration, Cause: CausePreempted, Worker: "a", Job: "j"}, {Kind: KindGeneration, Cause: CausePreempted, Worker: "b", Job: "j"},
		{Kind: KindGeneration, Cause: CauseJoined, Worker: "c"}, {Kind: KindGeneration, Cause: CauseRegrouped},
	}
	if !slices.Equal(got, want) {
		t.Errorf("causes %+v, want %+v", got, want)
	}
}

// TestEarlierCoordinatorsKeepTheKinds: a coordinator of an earlier version applies our entries
// without their fields. Its snapshot then has only the sentences.
func TestEarlierCoordinatorsKeepTheKinds(t *testing.T) {
	limit, refusal := TimeLimit(60e9), Refusal{"w", "no data"}
	for _, l := range []Line{
		Submitted("ann"), DataRead("w", "0a"), Changed("ann", "how.priority=1"), Checkpoint(3, "step-00000003-0a"),
		CheckpointRefused(3, "step-00000003-0a", "damaged"), Dispute(3, Digests("a", "1", "b", "2")),
		PauseRequested("ann"), PauseWithdrawn("ann"), CancelRequested("ann"), CancelWithdrawn("ann"),
		PausedInQueue("ann", ""), PausedInQueue("", limit), Paused(3, ""), Paused(3, limit), PausedUnstored(0, false, limit),
		Resumed("ann"), Retried("ann"), Stored(3, ""), Stored(3, "j"), CancelledInQueue("ann"), Cancelled(0), Cancelled(3), Finishing(0),
		Succeeded(3), Evaluation(3, "recall 1"), WorkerSlow("w", "h", 3, 2, 1), WorkerFast("w", 3), WorkerUnable("w", "no data"),
		CheckpointSkipped(3, "w", "full"), PauseUnstored(3, "w", "full"), CheckpointDropped(3, "two states"),
		CheckpointNotCommitted(3, errors.New("stale")), FinalUnstored(3, "w", "full"),
		QueuedForTaker("j", []string{"w"}, false), QueuedForTaker("j", []string{"w"}, true), QueuedUnable(refusal),
		QueuedStranded([]string{"w"}, refusal), QueuedStranded([]string{"w"}, Refusal{}),
		AsFailure(Failed("bad")), AsFailure(FailedOnWorker("w", "NaN")), AsFailure(FailedToResume("w", "s3://b/c", "damaged")),
		AsFailure(FailedUnable(refusal)), AsFailure(FailedByRestarts(3, []string{"w"}, refusal)),
		AsFailure(FailedByDispute("k", 3, "x", 1, "y")), AsFailure(FailedByRecord("s3://b/c", errors.New("no demand"))),
	} {
		if got := Parse(l.Text); got != l.Detail {
			t.Errorf("%q: %+v, want %+v", l.Text, got, l.Detail)
		}
	}
}

func TestFieldsCountAndNotTheText(t *testing.T) {
	l := Evaluation(3, "worker w lost: failed")
	if d := OfEvent(l.ToLog(), "failed: "+BrokenRecord); d != l.Detail || d.IsFault() {
		t.Errorf("%+v, want %+v and no fault", d, l.Detail)
	}
}
