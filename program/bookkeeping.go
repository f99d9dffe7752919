package program

import (
	"encoding/json"
	"slices"

	"github.com/ringleader-dev/ringleader/worker/training"
)

// bookkeeping has a hash for each attribute that hooks have changed in the objects of installed
// packages. See trainers/hooks/bookkeeping.py.
type bookkeeping map[string]uint32

// listDiffering also returns the attributes that only one side has.
func (b bookkeeping) listDiffering(other bookkeeping) (names []string) {
	for name, hash := range b {
		if theirs, ok := other[name]; !ok || theirs != hash {
			names = append(names, name)
		}
	}
	for name := range other {
		if _, ok := b[name]; !ok {
			names = append(names, name)
		}
	}
	return names
}

// bookkeepingReport is what a member tells the others after an update.
type bookkeepingReport struct {
	Model      uint64
	Hashes     bookkeeping
	Unrepeated []string
}

// listUnsteadyAttributes returns the attributes of the bookkeeping on which any two processes
// disagree. All members get the same list.
func listUnsteadyAttributes(u training.Update, answer *published) []string {
	names := answer.unrepeated
	if answer.Bookkeeping != nil && u.Gather != nil {
		own, _ := json.Marshal(bookkeepingReport{answer.ModelHash, answer.Bookkeeping, names})
		// The state outlasts a broken ring. The next generation compares the members' states.
		all, err := u.Gather(string(own))
		if err != nil {
			all = nil
		}
		for _, text := range slices.Compact(all) {
			var other bookkeepingReport
			if json.Unmarshal([]byte(text), &other) != nil || other.Model != answer.ModelHash {
				return nil // a member has a fault, which the next comparison of the states finds
			}
			names = slices.Concat(names, other.Unrepeated, answer.Bookkeeping.listDiffering(other.Hashes))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
