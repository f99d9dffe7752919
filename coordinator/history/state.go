package history

import "fmt"

// The replicated state writes the lines of this file. Their sentences are a part of that state, so
// they must stay as they are: an entry of the log has the same effect in every version.

func byPerson(name string) string { return prefixed(" by ", name) }

// Submitted is the first event of a job.
func Submitted(person string) Line {
	return Line{Detail{Kind: KindSubmitted}, "submitted" + byPerson(person)}
}

// DataRead says that a worker has completed a job with the digest of its data.
func DataRead(worker, jobDigest string) Line {
	return Line{
		Detail{Kind: KindDataRead, Worker: worker},
		fmt.Sprintf("worker %s has read the data: the job digest is %s", worker, jobDigest),
	}
}

// Changed says that a person has changed fields of a job.
func Changed(person, assignments string) Line {
	return Line{Detail{Kind: KindChanged}, "changed" + byPerson(person) + ": " + assignments}
}

// Generation says that a gang begins after a step.
func Generation(number uint64, step int64, causes []Detail, reason string) Line {
	return Line{OfGeneration(number, step, causes), fmt.Sprintf("generation %d: %s", number, reason)}
}

// Checkpoint says that a checkpoint is committed.
func Checkpoint(step int64, directory string) Line {
	return Line{Detail{Kind: KindCheckpoint, Step: step}, fmt.Sprintf("checkpoint at step %d committed: %s", step, directory)}
}

// CheckpointRefused says that a committed checkpoint does not load.
func CheckpointRefused(step int64, directory, why string) Line {
	return Line{
		Detail{Kind: KindCheckpointRefused, Step: step},
		fmt.Sprintf("checkpoint %s does not load and is passed over: %s", directory, why),
	}
}

// Digests says which two workers had which digests of a state.
func Digests(a, digestOfA, b, digestOfB string) string {
	return fmt.Sprintf("worker %s had %s, worker %s had %s", a, digestOfA, b, digestOfB)
}

// Dispute says that members had different states. digests is a result of Digests.
func Dispute(step int64, digests string) Line {
	return Line{
		Detail{Kind: KindDispute, Step: step},
		fmt.Sprintf("members disagree about the state at step %d, and it is unknown which state is right: %s", step, digests),
	}
}

// FailedByDispute says that members had different states of one step in two generations.
func FailedByDispute(class string, step int64, digests string, first uint64, firstDigests string) Line {
	return Line{
		Detail{Kind: KindFailed, Cause: CauseDispute, Step: step},
		fmt.Sprintf("members of numerics class %q disagree about the state at step %d a second time: %s; in generation %d %s",
			class, step, digests, first, firstDigests),
	}
}

// BrokenRecord begins the sentence of FailedByRecord.
const BrokenRecord = "the coordinators' record of this job is inconsistent"

// FailedByRecord says that a job's stored state violates an invariant. checkpointURL may be empty.
func FailedByRecord(checkpointURL string, cause error) Line {
	text := fmt.Sprintf("%s: %v", BrokenRecord, cause)
	if checkpointURL != "" {
		text = fmt.Sprintf("%s: resume from %s; %v", BrokenRecord, checkpointURL, cause)
	}
	return Line{Detail{Kind: KindFailed, Cause: CauseBrokenRecord}, text}
}

// AsFailure returns the event for the reason why a job has failed.
func AsFailure(reason Line) Line { return Line{reason.Detail, "failed: " + reason.Text} }

// PauseRequested says that a person wants a running job to pause.
func PauseRequested(person string) Line {
	return Line{Detail{Kind: KindPauseRequested}, "pause requested" + byPerson(person)}
}

// PauseWithdrawn says that a person has resumed a job before it paused.
func PauseWithdrawn(person string) Line {
	return Line{Detail{Kind: KindPauseWithdrawn}, "pause withdrawn" + byPerson(person)}
}

// CancelRequested says that a person wants a running job to end.
func CancelRequested(person string) Line {
	return Line{Detail{Kind: KindCancelRequested}, "cancel requested" + byPerson(person)}
}

// CancelWithdrawn says that a person has retried a job before it ended.
func CancelWithdrawn(person string) Line {
	return Line{Detail{Kind: KindCancelWithdrawn}, "cancel withdrawn" + byPerson(person)}
}

// pausedAt returns the fields of a pause. atLimit is a result of TimeLimit, or empty if a person
// has asked for the pause.
func pausedAt(step int64, atLimit string) Detail {
	if atLimit == "" {
		return Detail{Kind: KindPaused, Step: step}
	}
	return Detail{Kind: KindPaused, Cause: CauseTimeLimit, Step: step}
}

// PausedInQueue says that a job without workers is paused, by a person or at its time limit.
func PausedInQueue(person, atLimit string) Line {
	if atLimit != "" {
		return Line{pausedAt(0, atLimit), "paused: " + atLimit}
	}
	return Line{pausedAt(0, ""), "paused" + byPerson(person) + " before it ran"}
}

// Paused says that a gang has stored its state and paused.
func Paused(step int64, atLimit string) Line {
	return Line{pausedAt(step, atLimit), fmt.Sprintf("paused at step %d%s", step, prefixed(": ", atLimit))}
}

// Resumed says that a paused job is queued again.
func Resumed(person string) Line {
	return Line{Detail{Kind: KindQueued, Cause: CauseResumed}, "resumed" + byPerson(person)}
}

// MoveAllowed says that a resume lets a job change its numerics class.
func MoveAllowed(person string) Line {
	return Line{Detail{Kind: KindMoveAllowed}, "a move to upgraded workers was allowed" + byPerson(person) + ", since no worker of the job's numerics class is there"}
}

// Moved says that a job has changed its numerics class.
func Moved(from, to string) Line {
	return Line{Detail{Kind: KindMoved}, "moved for good from numerics class " + from + " to " + to}
}

// Retried says that a failed or cancelled job is queued again.
func Retried(person string) Line {
	return Line{Detail{Kind: KindQueued, Cause: CauseRetried}, "retried" + byPerson(person)}
}

// Kept says that a person has exempted a job from expiry, or has ended that.
func Kept(kept bool, person string) Line {
	if kept {
		return Line{Detail{Kind: KindChanged}, "exempted from expiry" + byPerson(person)}
	}
	return Line{Detail{Kind: KindChanged}, "the exemption from expiry is withdrawn" + byPerson(person)}
}

// Found says that a restored job goes on from a checkpoint which its backup lacks.
func Found(step int64) Line {
	line := Note(fmt.Sprintf("the job goes on from step %d, which it had stored after the backup", step))
	line.Step = step
	return line
}

// Recalled says that a search of the store has found checkpoints which the log lacked.
func Recalled(first, last int64) Line {
	found := fmt.Sprintf("a checkpoint of step %d", first)
	if last > first {
		found = fmt.Sprintf("checkpoints from step %d to step %d", first, last)
	}
	return Note("the job has found " + found + " in its store, which the coordinators did not know")
}

// Unsearched says that a new leader could not have a job's store searched.
func Unsearched(after int64, why string) Line {
	return Note(fmt.Sprintf("the store could not be searched for checkpoints after step %d that the coordinators lack; "+
		"if they were restored, use STORE/step-best instead of the job's best checkpoint: %s", after, why))
}

// LostGeneration says that a worker has come from a generation which the coordinators do not know.
func LostGeneration(generation uint64) Line {
	return Note(fmt.Sprintf("the coordinators' state has gone back in time, and lacks a generation %d in which workers have trained; "+
		"the job goes on from its store", generation))
}

// Stored says that a gang has stored its state and ended. taker is the job that gets its workers,
// or empty.
func Stored(step int64, taker string) Line {
	l := Line{Detail{Kind: KindQueued, Cause: CauseStored, Step: step, Job: taker}, fmt.Sprintf("stored at step %d and queued again", step)}
	if taker != "" {
		l.Text += "; job " + taker + " gets the workers"
	}
	return l
}

// CancelledInQueue says that a job without workers is cancelled.
func CancelledInQueue(person string) Line {
	return Line{Detail{Kind: KindCancelled}, "cancelled" + byPerson(person) + " while it had no workers"}
}

// Finishing says that a job only lacks its final checkpoint. last is 0 if the job counts epochs.
func Finishing(last int64) Line {
	return Line{Detail{Kind: KindFinishing, Step: last}, "the last step is done; storing the final checkpoint"}
}

// Succeeded says that the final checkpoint is committed.
func Succeeded(step int64) Line {
	return Line{Detail{Kind: KindSucceeded, Step: step}, fmt.Sprintf("finished at step %d", step)}
}

// SucceededWith is Succeeded for a job that may have stopped early, or whose last evaluation may
// have failed. An empty text says that it has not. atStop says that how.stop_at has ended it.
func SucceededWith(step int64, atStop bool, stopped, evaluationError string) Line {
	l := Succeeded(step)
	if atStop && stopped == "" {
		l.Text = fmt.Sprintf("stopped at step %d by how.stop_at", step)
	}
	if stopped != "" {
		l.Cause, l.Text = CauseStopped, l.Text+"; stopped early: "+stopped
	}
	if evaluationError != "" {
		l.Cause, l.Text = CauseEvaluation, l.Text+"; the last evaluation has failed: "+evaluationError
	}
	return l
}

// FailedEvaluation is why a job with how.evaluate.required fails.
func FailedEvaluation(step int64, why string) Line {
	return Line{Detail{Kind: KindFailed, Cause: CauseEvaluation, Step: step},
		fmt.Sprintf("step %d is stored, but its evaluation has failed, and how.evaluate.required is true: %s", step, why)}
}
