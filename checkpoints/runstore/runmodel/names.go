package runmodel

import (
	"cmp"
	"maps"
	"slices"
)

func (m *model) listNames() []string { return append(slices.Sorted(maps.Keys(m.names)), StoreName) }

// findNamed returns the run that a name stands for, or nil.
func (m *model) findNamed(name string) *run {
	if name == StoreName {
		return cmp.Or(m.findRun((*run).isComplete), m.findHighest())
	}
	if m.isResultBack(name) {
		return nil
	}
	for _, r := range slices.Backward(m.names[name].runs) {
		if len(r.checkpoints) > 0 {
			return r
		}
	}
	return nil
}

func (m *model) checkNames(names ...string) *Violation {
	for _, name := range names {
		if m.isResultBack(name) {
			got := m.world.Resolve(name).Final
			isOwn := slices.ContainsFunc(m.names[name].runs, func(r *run) bool { return slices.Contains(r.written, got) })
			if got != "" && !isOwn {
				return violate(NameMeansOneRun, "a pruned name exports a different run: %s stands for %s", name, got)
			}
			continue
		}
		r := m.findNamed(name)
		if IsKey(name) && (r == nil || !slices.Contains(r.checkpoints, m.names[name].final)) {
			continue // the job has no result, or its run was resumed on purpose
		}
		if v := m.checkName(name, r, m.world.Resolve(name)); v != nil {
			return v
		}
		if v := m.checkOutput(name, r); v != nil {
			return v
		}
	}
	return nil
}

func (m *model) checkName(name string, r *run, got Result) *Violation {
	if r == nil {
		if got != (Result{}) {
			return violate(NameMeansOneRun, "a name without a checkpoint exports one: %s stands for %v", name, got)
		}
		return nil
	}
	step := r.highest()
	own := r.checkpoints
	if IsKey(name) {
		step = stepOf(m.names[name].final)
		own = r.written // a job's record does not follow what later jobs of its run delete
	}
	if !slices.Contains(r.checkpoints, got.Final) || stepOf(got.Final) != step {
		return violate(NameMeansOneRun, "a name exports the wrong checkpoint: %s stands for %q, and its run has %v", name, got.Final, r.checkpoints)
	}
	if slices.Contains(m.stored, got.Best) && !slices.Contains(own, got.Best) {
		return violate(NameMeansOneRun, "step-best is of another run: %s has %s, and its run has %v", name, got.Best, r.checkpoints)
	}
	if got.Final != r.completion || r.isMixed || r.mayLackBest {
		return nil
	}
	if want := m.trainUndisturbed(r, 0).Best; got.Best != want {
		return violate(NameMeansOneRun, "step-best is not the best: %s has %q, and an undisturbed run %s", name, got.Best, want)
	}
	return nil
}

// checkStoreMeans expects the store to export the model that a command has just reported.
func (m *model) checkStoreMeans(final string) *Violation {
	if got := m.world.Resolve(StoreName).Final; got != final {
		return violate(SuccessIsCurrent, "the store does not mean the reported model: it exports %q instead of %s", got, final)
	}
	return nil
}

// checkOutput expects a warning exactly if a run other than r has written the output of a name.
func (m *model) checkOutput(name string, r *run) *Violation {
	text, isWarned := m.world.ReadOutput(name)
	writer := m.outputs[text]
	switch {
	case r == nil || writer == nil:
	case writer != r && !isWarned:
		return violate(NameMeansOneRun, "a name silently gives the output of a different run: %s has that of %s", name, writer.first.Name)
	case writer == r && isWarned && !m.hasStopped:
		return violate(NameMeansOneRun, "a run's own output gets a warning: %s", name)
	}
	return nil
}
