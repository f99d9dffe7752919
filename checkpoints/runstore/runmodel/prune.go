package runmodel

import (
	"math/rand/v2"
	"slices"
)

// Prunes reports whether the action is a pruning.
func (a Action) Prunes() bool { return a.Verb == KeepOneRun || a.Verb == KeepTwoRuns }

// addPrunings puts prunings into half of the sequences.
func addPrunings(seed uint64, actions []Action) []Action {
	r := rand.New(rand.NewPCG(seed, 1))
	for range choose(r, 0, 0, 1, 2) {
		at := len(actions) - r.IntN(len(actions)/2+1) // it takes a few runs to have an old one
		actions = slices.Insert(actions, at, Action{Verb: choose(r, KeepOneRun, KeepOneRun, KeepOneRun, KeepTwoRuns)})
	}
	return actions
}

// prune expects that the older completed runs lose all that no remaining run shares, and that
// nothing else changes.
func (m *model) prune(keep int) *Violation {
	if len(m.stored) == 0 {
		return nil
	}
	var old []*run
	var needed []string
	completed := 0
	for _, r := range m.listRuns() {
		if completed >= keep && r.completion != "" {
			old = append(old, r)
			continue
		}
		needed = append(needed, r.checkpoints...)
		if r.isComplete() {
			completed++
		}
	}
	before := m.world.Resolve(StoreName)
	m.world.Prune(keep)
	if after := m.world.Resolve(StoreName); after != before {
		return violate(NameMeansOneRun, "pruning changes what the store means: from %v to %v", before, after)
	}
	present := m.world.ListStored()
	isGone := func(checkpoint string) bool { return !slices.Contains(present, checkpoint) }
	for _, r := range old {
		for _, checkpoint := range r.checkpoints {
			if !isGone(checkpoint) && !slices.Contains(needed, checkpoint) && m.hasKnownWriters(checkpoint) {
				return violate(ResultStays, "pruning leaves a checkpoint: %s of %s", checkpoint, r.first.Name)
			}
		}
		if slices.ContainsFunc(r.checkpoints, isGone) {
			r.isPruned = true
			r.mayLackBest = true
			r.checkpoints = slices.DeleteFunc(r.checkpoints, func(c string) bool { return isGone(c) || slices.Contains(r.disowned, c) })
		}
	}
	m.promises = slices.DeleteFunc(m.promises, func(p promise) bool { return slices.Contains(old, p.run) })
	return m.checkDeletions(nil)
}

// isResultBack reports whether a directory's run has lost a result to pruning, and a different run
// has stored the very same state. The directory's record may then lead to that checkpoint.
func (m *model) isResultBack(name string) bool {
	if name == StoreName || IsKey(name) {
		return false
	}
	return slices.ContainsFunc(m.names[name].runs, func(r *run) bool {
		return r.isPruned && slices.ContainsFunc(r.written, func(c string) bool {
			return slices.Contains(r.ends, stepOf(c)) && slices.Contains(m.stored, c) && !slices.Contains(r.checkpoints, c)
		})
	})
}

// hasKnownWriters reports whether the store records all runs that have written a checkpoint.
func (m *model) hasKnownWriters(checkpoint string) bool {
	return !m.hasArchived && !slices.ContainsFunc(m.runs, func(r *run) bool {
		return r.first.Release != "" && slices.Contains(r.written, checkpoint)
	})
}
