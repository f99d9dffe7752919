package scoring

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

const (
	mostSlots = 16
	noSlot    = -1
	// coreShare is the share of all actions from which a type that is not positive can be a core
	// type. With fewer, the network would not learn how it differs from a positive.
	coreShare = .1
)

// ActionTypes says how the learned score counts each action type of a log.
//
// Actions of the core types are the input of the network: all positives, and the commonest other
// type if it is frequent. Beyond that, a type can have a slot, which is a set of weights that begin
// at 0. So a type has only the effect that the log shows, and no effect if it is neither a core
// type nor has a slot.
type ActionTypes struct {
	Core  []bool `json:"core"`  // by type
	Slots []int  `json:"slots"` // by type, or -1. Rare types may share the last slot.
	// Positive is the index of the most frequent positive type, and Other is the index of the most
	// frequent type that is not positive. Each is -1 if the log has no such type.
	Positive int `json:"commonest_positive"`
	Other    int `json:"commonest_other"`
}

// chooseTypes gives out the slots by how many users have each type up to a time.
func chooseTypes(d *dataset.Dataset, atMS int64) *ActionTypes {
	positive := d.Meta().Positive
	actions := make([]int, len(positive))
	users := make([]int, len(positive))
	lastUser := slices.Repeat([]int{-1}, len(positive))
	total := 0
	for u := range d.Users() {
		q := d.User(u)
		for _, action := range q.Action[:q.Past(atMS+1)] {
			total++
			actions[action]++
			if lastUser[action] != u {
				lastUser[action] = u
				users[action]++
			}
		}
	}

	byFrequency := make([]int, len(positive))
	for action := range byFrequency {
		byFrequency[action] = action
	}
	slices.SortStableFunc(byFrequency, func(a, b int) int { return cmp.Compare(actions[b], actions[a]) })

	t := &ActionTypes{Core: slices.Clone(positive), Slots: slices.Repeat([]int{noSlot}, len(positive)), Positive: -1, Other: -1}
	next := 0
	for _, action := range byFrequency {
		isLearnable := users[action] >= fewestUsers
		if positive[action] && t.Positive < 0 {
			t.Positive = action
			continue // the slots of other positives learn how they differ from this type
		}
		if !positive[action] && t.Other < 0 {
			t.Other = action
			t.Core[action] = isLearnable && float64(actions[action]) >= coreShare*float64(total)
		}
		switch {
		case !isLearnable:
		case next < mostSlots-1:
			t.Slots[action] = next
			next++
		case !positive[action]:
			t.Slots[action] = mostSlots - 1
		}
	}
	return t
}

// The following methods accept nil, which stands for version 1 of the score. There, every type is a
// core type, and none has a slot. They also accept types that the log has gained since the fit.

func (t *ActionTypes) isCore(action int32, positive []bool) bool {
	if t == nil || positive[action] {
		return true
	}
	return int(action) < len(t.Core) && t.Core[action]
}

func (t *ActionTypes) slotOf(action int32) int {
	if t == nil || int(action) >= len(t.Slots) {
		return noSlot
	}
	return t.Slots[action]
}

func (t *ActionTypes) countSlots() int {
	if t == nil || len(t.Slots) == 0 {
		return 0
	}
	return slices.Max(t.Slots) + 1
}

func (t *ActionTypes) check() error {
	if t == nil {
		return nil
	}
	for action, slot := range t.Slots {
		if slot < noSlot || slot >= mostSlots {
			return fmt.Errorf("action type %d has slot %d: want %d to %d", action, slot, noSlot, mostSlots-1)
		}
	}
	return nil
}
