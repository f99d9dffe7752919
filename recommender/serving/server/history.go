package server

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// readHistory collects a user's actions from the data set, the store of recent actions and the
// request, and stores them in the query.
func (c *catalogue) readHistory(q *query, r *Request, recalled recall) error {
	if err := c.checkTime(r.TimeMS); err != nil {
		return err
	}
	var stored dataset.Sequence
	if r.User != "" {
		if c.isGone(r.User) {
			recalled = recall{nowMS: recalled.nowMS} // it may be from before a switch
		}
		// While the store fails, any user may be one who has only recent actions.
		if u, found := c.findUserNumber(r.User); found {
			q.user = int32(u)
			stored = c.readUser(u)
		} else if r.Actions == nil && len(recalled.actions) == 0 && !recalled.isMissing {
			return refuse(http.StatusNotFound, "user %q is not in the data set, and the request has no actions", r.User)
		}
	}
	var sent []addedAction
	for k, a := range r.Actions {
		checked, isKnown, err := c.checkAction(&a)
		if err != nil {
			return fmt.Errorf("actions[%d]: %w", k, err)
		}
		if isKnown {
			sent = append(sent, checked)
		} else {
			q.addUnknownAction(a.Item, checked.action)
		}
	}
	added := dropRepeats(&stored, append(c.listRecalled(q, recalled.actions, sent), sent...))
	q.lacksRecent = recalled.isMissing
	q.history = c.appendActions(stored, added)
	c.timeRanking(q, r, stored, added, recalled.nowMS)
	return nil
}

// addedAction is a checked action that does not come from the data set.
type addedAction struct {
	event
	duration  float32
	arrivedMS int64 // of a recent action; 0 for one of the request
}

// dropRepeats removes the actions with a time that a history or an earlier action has already.
func dropRepeats(h *dataset.Sequence, actions []addedAction) (kept []addedAction) {
	seen := listEvents(h, actions)
	for _, a := range actions {
		if a.timeMS == 0 || !seen[a.event] {
			seen[a.event] = true
			kept = append(kept, a)
		}
	}
	return kept
}

// appendActions returns a history with more actions, sorted by time. Actions of the same time keep
// their order.
func (c *catalogue) appendActions(h dataset.Sequence, actions []addedAction) dataset.Sequence {
	now := c.timeOf(&h) // time of an action without a time
	for _, a := range actions {
		at := cmp.Or(a.timeMS, now)
		now = max(now, at)
		h.Item = append(h.Item, a.item)
		h.TimeMS = append(h.TimeMS, at)
		h.Action = append(h.Action, a.action)
		if len(c.meta.Surfaces) > 0 {
			h.Surface = append(h.Surface, a.surface)
		}
		if c.meta.Durations {
			h.Duration = append(h.Duration, a.duration)
		}
	}
	if !slices.IsSorted(h.TimeMS) {
		return sortActions(h)
	}
	return h
}

// event identifies an action of a user. The duration is left out, since a client may send an action
// before it has ended.
type event struct {
	timeMS                int64
	item, action, surface int32
}

// listEvents returns the actions of a history that have the time of one of the sent actions.
func listEvents(h *dataset.Sequence, sent []addedAction) map[event]bool {
	events, times := map[event]bool{}, map[int64]bool{0: true}
	for _, a := range sent {
		if times[a.timeMS] {
			continue
		}
		times[a.timeMS] = true
		for i := h.Past(a.timeMS); i < len(h.TimeMS) && h.TimeMS[i] == a.timeMS; i++ {
			e := event{timeMS: a.timeMS, item: h.Item[i], action: h.Action[i]}
			if h.Surface != nil {
				e.surface = h.Surface[i]
			}
			events[e] = true
		}
	}
	return events
}

// maxValue keeps the sums of Action.Value in range.
const maxValue = 1e15

// checkAction checks an action, and looks up its item, its type and its surface. An unknown item is
// no error.
func (c *catalogue) checkAction(a *Action) (checked addedAction, isKnown bool, err error) {
	checked.timeMS = a.TimeMS
	checked.duration = a.Duration
	checked.item, isKnown = c.findItem(a.Item)
	checked.action, err = findWord("action", spelling.FindType(a.Action, c.meta.Types, c.meta.Positive), c.meta.Types)
	if err == nil && len(c.meta.Surfaces) > 0 {
		checked.surface, err = findWord("surface", spelling.FindName(a.Surface, c.meta.Surfaces), c.meta.Surfaces)
	}
	if err == nil {
		err = c.checkTime(a.TimeMS)
	}
	if err == nil && (!(a.Duration >= 0) || math.IsInf(float64(a.Duration), 0)) { // also NaN
		err = badRequest("duration is %g: want seconds", a.Duration)
	}
	if err == nil && !(math.Abs(a.Value) <= maxValue) {
		err = badRequest("value is %g: want a finite number between -%[2]g and %[2]g", a.Value, maxValue)
	}
	return checked, isKnown, err
}

// findWord returns the number of a word in a vocabulary. An empty word is the only word of its
// vocabulary.
func findWord(field, word string, vocabulary []string) (int32, error) {
	if word == "" && len(vocabulary) == 1 {
		return 0, nil
	}
	if i := slices.Index(vocabulary, word); i >= 0 {
		return int32(i), nil
	}
	if len(vocabulary) == 1 {
		return 0, badRequest("%s is %q: want none, or %q, the only one of the data set", field, word, vocabulary[0])
	}
	return 0, badRequest("%s is %q: want one of %s", field, word, strings.Join(vocabulary, ", "))
}
