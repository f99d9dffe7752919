package schedule

import (
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/history"
)

// findSplitClasses returns the numerics classes of the workers that a waiting job has or could have
// at once, if only the difference between these classes keeps it from its minimum.
func (r *reconciler) findSplitClasses(c *claim) []history.ClassCount {
	groups := c.zone.groups[kind{c.kind.device, "", c.kind.ofProgram}]
	if c.Demand.Mixed || len(groups) < 2 || c.size >= c.minSize() {
		return nil
	}
	own := c.group
	if c.kind.class != "" {
		own = slices.Concat(c.listGroups()...)
	}
	var classes []history.ClassCount
	total := 0
	for _, group := range groups {
		workers := 0
		if slices.Contains(own, group[0]) {
			workers = c.size
		}
		for _, p := range group {
			if r.accessOf(c, p) == usable && (p.first == nil || p.first == c) {
				workers += p.left
			}
		}
		if workers > 0 {
			classes = append(classes, history.ClassCount{Class: r.v.State.ClassFor(c.Job, group[0].class), Workers: workers})
			total += workers
		}
	}
	if len(classes) < 2 || total < c.minSize() {
		return nil
	}
	return classes
}
