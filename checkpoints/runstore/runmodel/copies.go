package runmodel

import (
	"maps"
	"slices"
	"strings"
)

// linkLast protects the last model from pruning, as a link "production" does.
func (n *nights) linkLast(w NightWorld) {
	if n.last.Final != "" {
		w.Link(n.last.Final)
		n.linked = append(n.linked, n.last.Final)
	}
}

// prune expects that a model which a link has named stays, also if a copy has lost the link.
func (n *nights) prune(w NightWorld) *Violation {
	before := w.ListStored()
	if len(before) == 0 {
		return nil
	}
	w.Prune(1)
	if lost := findLost(w, before, n.linked); lost != "" {
		return violate(ResultStays, "a linked model is pruned: %s", lost)
	}
	return nil
}

// copyStore expects that a copy changes the meaning of no name.
func (n *nights) copyStore(w NightWorld) *Violation {
	names := append(slices.Sorted(maps.Keys(n.local)), StoreName)
	before := map[string]Result{}
	for _, name := range names {
		before[name] = w.Resolve(name)
	}
	w.Copy()
	for _, name := range names {
		if after := w.Resolve(name); after != before[name] {
			return violate(NameMeansOneRun, "a copy changes what a name means: %s stood for %v, and now for %v", name, before[name], after)
		}
	}
	return nil
}

// deleteJobs expects that the final and the best model of each local run outlive the cluster's
// jobs, even if one of these jobs has written them.
func (n *nights) deleteJobs(w NightWorld) *Violation {
	before := w.ListStored()
	deleted := w.DeleteJobs()
	n.lastJob = ""
	// A person who deletes a job ends its mark.
	n.kept = slices.DeleteFunc(n.kept, func(k keeping) bool { return slices.Contains(deleted, k.name) })
	for _, name := range slices.Sorted(maps.Keys(n.local)) {
		if r := n.local[name]; slices.Contains(before, r.Final) {
			if lost := findLost(w, before, []string{r.Final, r.Best}); lost != "" {
				return violate(ResultStays, "deleting jobs takes another run's model: %s of %s, with %s", lost, name, strings.Join(deleted, ", "))
			}
		}
	}
	return nil
}

// findLost returns one of the needed checkpoints that the store had before and now lacks, or "".
func findLost(w World, before, needed []string) string {
	stored := w.ListStored()
	for _, c := range needed {
		if slices.Contains(before, c) && !slices.Contains(stored, c) {
			return c
		}
	}
	return ""
}
