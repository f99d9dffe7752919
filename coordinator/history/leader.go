package history

import (
	"cmp"
	"fmt"
)

// The leader makes the lines of this file from what workers report.

// Evaluation has the result of an evaluation, as the worker words it.
func Evaluation(step int64, result string) Line {
	return Line{Detail{Kind: KindEvaluation, Step: step, Result: result}, fmt.Sprintf("evaluation at step %d: %s", step, result)}
}

// NotePrefix precedes the text of a note.
const NotePrefix = "note: "

// Note has what a worker has noticed about a job.
func Note(text string) Line { return Line{Detail{Kind: KindNote}, NotePrefix + text} }

// Compared says how often the members of a program's gang have compared their gradients, as in
// "3 steps".
func Compared(steps string) Line {
	return Line{Detail{Kind: KindCompared, Result: steps}, "the workers have compared their gradients in " + steps}
}

// WorkerSlow says that a member needs more seconds for a shard than the others.
func WorkerSlow(worker, host string, step int64, seconds, usual float64) Line {
	return Line{
		Detail{Kind: KindWorkerSlow, Worker: worker, Step: step},
		fmt.Sprintf("worker %s on %s is slow at step %d: %.3g s a shard, others %.3g s", worker, host, step, seconds, usual),
	}
}

// WorkerFast says that a member is not slow any more.
func WorkerFast(worker string, step int64) Line {
	return Line{
		Detail{Kind: KindWorkerFast, Worker: worker, Step: step},
		fmt.Sprintf("worker %s is as fast as the others again at step %d", worker, step),
	}
}

// WorkerUnable says that a worker could not prepare for the job.
func WorkerUnable(worker, why string) Line {
	return Line{Detail{Kind: KindWorkerUnable, Worker: worker}, fmt.Sprintf("worker %s cannot get ready to join: %s", worker, why)}
}

// OfWorker quotes a worker.
func OfWorker(worker, words string) string { return fmt.Sprintf("worker %s: %s", worker, words) }

func checkpointFailed(step int64, worker, format, why string) Line {
	if worker != "" {
		why = OfWorker(worker, why)
	}
	return Line{Detail{Kind: KindCheckpointFailed, Worker: worker, Step: step}, fmt.Sprintf(format, step, why)}
}

// CheckpointSkipped says that a member could not write its part of a checkpoint.
func CheckpointSkipped(step int64, worker, why string) Line {
	return checkpointFailed(step, worker, "checkpoint at step %d skipped: %s", why)
}

// CheckpointAwaited says that a member could not write its part of a checkpoint that the job needs.
func CheckpointAwaited(step int64, worker, why string) Line {
	return checkpointFailed(step, worker, "the job waits for the checkpoint at step %d, which is tried again: %s", why)
}

// OptimizerHasNaN says that a checkpoint has a NaN in a tensor of the optimizer. sound is the step
// of the last checkpoint without one, or 0.
func OptimizerHasNaN(step int64, tensor string, sound int64) Line {
	text := fmt.Sprintf("the checkpoint at step %d has a NaN in the optimizer's state (%s)", step, tensor)
	if sound > 0 {
		text += fmt.Sprintf("; that of step %d is the last one without, and stays", sound)
	}
	l := Note(text)
	l.Step = step
	return l
}

// PauseUnstored says that a member could not write its part of the checkpoint of a pause.
func PauseUnstored(step int64, worker, why string) Line {
	return checkpointFailed(step, worker, "the pause waits for a checkpoint; step %d could not be stored: %s", why)
}

// CheckpointDropped says that reports about a checkpoint contradict each other.
func CheckpointDropped(step int64, why string) Line {
	return checkpointFailed(step, "", "checkpoint at step %d dropped: %s", why)
}

// CheckpointNotCommitted says that the state has refused a checkpoint.
func CheckpointNotCommitted(step int64, why error) Line {
	return checkpointFailed(step, "", "checkpoint at step %d is not committed: %s", why.Error())
}

// FinalUnstored says that a member could not write its part of the final checkpoint.
func FinalUnstored(step int64, worker, why string) Line {
	return Line{
		Detail{Kind: KindCheckpointFailed, Cause: CauseFinal, Worker: worker, Step: step},
		fmt.Sprintf("final checkpoint at step %d: worker %s tries again: %s", step, worker, why),
	}
}

// Failed says that a job fails with an error of the leader.
func Failed(why string) Line { return Line{Detail{Kind: KindFailed}, why} }

// FailedOnWorker says that a member has found an error of the job.
func FailedOnWorker(worker, why string) Line {
	return Line{Detail{Kind: KindFailed, Cause: CauseReported, Worker: worker}, OfWorker(worker, why)}
}

// FailedToResume says that the checkpoint with which a job was submitted does not load.
func FailedToResume(worker, checkpointURL, why string) Line {
	return Line{
		Detail{Kind: KindFailed, Cause: CauseReported, Worker: worker},
		fmt.Sprintf("worker %s cannot load %s: %s", worker, checkpointURL, why),
	}
}

// Pausing is the reason of a job whose gang is asked to pause. atLimit is a result of TimeLimit, or
// empty.
func Pausing(atLimit string, before Line) Line {
	d := pausedAt(before.Step, atLimit)
	d.Kind, d.Generation = KindPauseRequested, before.Generation
	return Line{d, cmp.Or(atLimit, "pause requested") + ", with a checkpoint after the step: " + before.Text}
}

// Cancelling is the reason of a job whose gang is asked to end.
func Cancelling(before Line) Line {
	return Line{
		Detail{Kind: KindCancelRequested, Step: before.Step, Generation: before.Generation},
		"cancel requested, after the step: " + before.Text,
	}
}
