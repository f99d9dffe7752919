package history

import (
	"fmt"
)

// LacksStore says that a member could not write a checkpoint. Another line has the error.
func LacksStore(worker, host string) Line {
	l := Note(fmt.Sprintf("worker %s on %s cannot write to the store", worker, host))
	l.Worker = worker
	return l
}

// StoodIn is LacksStore for a checkpoint that another member has completed.
func StoodIn(worker, host, writer, why string) Line {
	l := LacksStore(worker, host)
	l.Text += fmt.Sprintf(", so worker %s writes its files: %s", writer, why)
	return l
}

// Unranked says that keep_best cannot consider the evaluated steps from first to last.
func Unranked(first, last int64, why string) Line {
	steps := fmt.Sprintf("step %d is", first)
	if last > first {
		steps = fmt.Sprintf("steps %d to %d are", first, last)
	}
	l := Note(fmt.Sprintf("%s unranked: %s; the best checkpoint is the best of the other steps", steps, why))
	l.Step = first
	return l
}
