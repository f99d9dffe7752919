package runstore

import (
	"cmp"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Named is the one run that a name means.
type Named struct {
	Store checkpoints.Store // the caller closes it
	Run   *Run              // nil: the name stands for none of the store's runs
	// Number selects the run's curves, log lines and outputs. 0: the store shows no run.
	Number int
	// Checkpoints are what the name stands for, in the order in which a reader tries them. They
	// are never those of a different run.
	Checkpoints []checkpoints.Found
	// Doubt says why Checkpoints may not begin with the right one. Reading the name then fails.
	Doubt error
	// IsStore says that the name is that of a whole store, and not of a directory or a job.
	IsStore bool

	catalog *Catalog
}

func (n *Named) setRun(run *Run) {
	n.Run = run
	if run != nil {
		n.Number = run.Number()
	}
}

func isNested(f checkpoints.Found) bool { return path.Base(f.Dir) != f.Dir }

func isCommitted(f checkpoints.Found) bool { return f.Committed }

// listCheckpoints sets Checkpoints to the run's, which the store's other checkpoints may follow.
func (n *Named) listCheckpoints(withOthers bool) {
	n.Checkpoints = nil
	if n.Run == nil {
		return
	}
	newest := n.Run.Newest()
	isOwn := map[string]bool{}
	for _, c := range n.Run.Checkpoints {
		isOwn[c.Dir] = true
	}
	var unfinished, own, others []checkpoints.Found
	for _, f := range n.catalog.Listed {
		switch {
		case isNested(f) || f.Dir == newest.Dir:
		case !f.Committed && f.Step > newest.Step && !n.Run.IsComplete():
			unfinished = append(unfinished, f) // readers report that they skip it
		case isOwn[f.Dir]:
			own = append(own, f)
		case withOthers:
			others = append(others, f)
		}
	}
	n.Checkpoints = slices.Concat(unfinished, []checkpoints.Found{newest.Found}, own, others)
}

// ListStored returns the complete checkpoints of all runs in the store, the named run's first. It
// also returns the numbers of the runs that have written each directory, from the lowest.
func (n *Named) ListStored() (stored []checkpoints.Found, writers map[string][]int) {
	writers = map[string][]int{}
	for _, run := range slices.Backward(n.catalog.Runs) {
		for _, c := range run.Checkpoints {
			writers[c.Dir] = append(writers[c.Dir], run.Number())
		}
	}
	return slices.DeleteFunc(n.ListAll(), func(f checkpoints.Found) bool { return !f.Committed }), writers
}

// ListAll returns the named run's checkpoints, and then the store's others, also unfinished ones.
func (n *Named) ListAll() []checkpoints.Found {
	all := *n
	if len(n.catalog.Runs) > 0 {
		all.Run = cmp.Or(n.Run, n.catalog.Runs[0])
		all.listCheckpoints(true)
	}
	return slices.Clone(all.Checkpoints)
}

// FindStep returns the directory of the run's checkpoint at a step.
func (n *Named) FindStep(step ringleader.Step) (string, error) {
	var dirs []string
	for _, f := range n.Checkpoints {
		if f.Step == step && n.Run.Has(f.Dir) {
			dirs = append(dirs, f.Dir)
		}
	}
	if problem := n.findProblem(func(c Checkpoint) bool { return c.Step == step }); len(dirs) == 0 && problem != nil {
		return "", WithStoreCode(problem)
	}
	if n.Doubt != nil || len(dirs) != 1 {
		return "", WithStoreCode(cmp.Or(n.Doubt, fmt.Errorf("the run in %s has %d checkpoints of step %d; "+
			"want a directory that `ringleader checkpoint list` shows", n.Store.URL(), len(dirs), step)))
	}
	return dirs[0], nil
}

// SelectNumber makes n stand for the run with a number, such as a job's, if the store has that run.
func (n *Named) SelectNumber(number int) {
	if run := n.catalog.FindNumber(number); run != nil {
		n.setRun(run)
		n.listCheckpoints(false)
		n.Doubt = nil
	}
}

// WarnOfDoubt is for callers that describe a run, and so go on where reading its model would fail.
func (n *Named) WarnOfDoubt(warn io.Writer) {
	if n.Doubt != nil && n.Run != nil {
		warnf(warn, "%v", n.Doubt)
	}
}
