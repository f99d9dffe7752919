package history

import "slices"

// WorkersGone is the event for members without which a job cannot go on. losses are results of Lost
// or Drained. The fields name the first fault, or else the first member.
func WorkersGone(losses []Line) Line {
	d := losses[max(0, slices.IndexFunc(losses, Line.IsFault))].Detail
	d.Kind = KindWorkerGone
	return Line{d, Reason(losses)}
}

// WorkersBack is the event for members that were taken for lost, and have come back.
func WorkersBack(workers []string) Line {
	return Line{Detail{Kind: KindWorkerBack, Worker: workers[0]}, "back in touch with the leader: " + joinNames(workers)}
}

// WaitsAfterLoss says that a gang has lost members, until the scheduler has a closer reason.
func WaitsAfterLoss() Line { return waiting(CauseTooFewWorkers, "waiting: its gang has lost workers") }
