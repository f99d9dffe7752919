package evaluation

import (
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

// retireItems takes items out of all rankings. No list can find them, so they are no targets
// either. They stay in the members' histories. items is ascending.
func (p *population) retireItems(items []int32) {
	if len(items) == 0 {
		return
	}
	p.retired = items
	p.evaluated = 0
	for k := range p.members {
		m := &p.members[k]
		var targets []int32
		var times []int64
		for i, item := range m.targets {
			if p.isRetired(item) {
				p.retiredTargets++
				continue
			}
			targets = append(targets, item)
			times = append(times, m.times[i])
		}
		m.targets = targets
		m.times = times
		if len(targets) > 0 {
			p.evaluated++
		}
	}
}

func (p *population) isRetired(item int32) bool {
	_, found := slices.BinarySearch(p.retired, item)
	return found
}

// withoutRetired narrows a scoring.SearchOptions.Only, which may be nil.
func (p *population) withoutRetired(only func(int32) bool) func(int32) bool {
	if len(p.retired) == 0 {
		return only
	}
	return func(item int32) bool { return !p.isRetired(item) && (only == nil || only(item)) }
}

// listRetiredBy returns the items that were retired up to a time, ascending.
func listRetiredBy(d *dataset.Dataset, ms int64) (items []int32) {
	for _, item := range d.RetiredItems() {
		if sinceMS, _ := d.RetiredMS(item); sinceMS <= ms {
			items = append(items, item)
		}
	}
	return items
}

func (r *Report) noteRetired(p *population) {
	if len(p.retired) > 0 {
		r.Notes = append(r.Notes, fmt.Sprintf("%d retired items are in no list, and the %d positives on them are no targets",
			len(p.retired), p.retiredTargets))
	}
}
