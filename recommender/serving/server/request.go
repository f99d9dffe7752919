package server

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/bitset"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// Request asks for recommendations for one user. It needs a known user, or actions.
type Request struct {
	// User is the id of a user of the data set, whose past is read from there.
	User string `json:"user"`
	// Actions follow the past from the data set. The server does not keep them. One with a time
	// counts once, also if the data set has it already. An empty list, unlike null, says that a
	// new user has no action yet.
	Actions  []Action `json:"actions"`
	Count    int      `json:"count"`     // number of items; 0 means 10
	SkipSeen bool     `json:"skip_seen"` // leave out the items of the user's actions
	Allowed  []string `json:"allowed"`   // rank only these items; null: all items
	Blocked  []string `json:"blocked"`   // leave out these items
	Explain  bool     `json:"explain"`   // add texts and the nearest past items
	// Candidates are items that are found already, such as those of a page: all of them are ranked.
	Candidates []string `json:"candidates"`
	// Surface is the place where the items will be shown, for the ranker. It may be empty if the
	// data set has only one place.
	Surface string `json:"surface"`
	// Interests keeps only the items that have one of these values in the column interest of the
	// catalogue. null: all items.
	Interests []string `json:"interests"`
	// SkipActions leaves out the items on which the user has an action of one of these types.
	SkipActions []string `json:"skip_actions,omitempty"`
	// Features has the ranker's own features by name, as JSON: one value for all items, or a list
	// with a value for each of Candidates. null is a missing value.
	Features map[string]json.RawMessage `json:"features,omitempty"`
	// TimeMS is the time of the request for the ranker, in unix milliseconds. 0: see Clock.
	TimeMS int64 `json:"time_ms,omitempty"`
}

// Action is something that a user did with an item.
type Action struct {
	Item string `json:"item"`
	// TimeMS is the time in unix milliseconds. 0 means the as-of time of the server, or the time of
	// the user's newest action if that is later. For a ranker, it means the time of the request.
	TimeMS int64 `json:"time_ms"`
	// type of the action; may be empty if the data set has only one type
	Action   string  `json:"action"`
	Surface  string  `json:"surface"`  // as action
	Duration float32 `json:"duration"` // seconds
}

// Response has the recommended items, best first.
type Response struct {
	Items []Recommendation `json:"items"`
	// number of the user's actions, from the data set, the recent ones and the request
	Actions int `json:"actions"`
	// Unknown lists the items of the request that the data set does not have. A ranker scores
	// those among the candidates as new items, and all others are ignored.
	Unknown []string `json:"unknown_items,omitempty"`
	// Data is the name of the data set, whose actions count up to AsOfMS, in unix milliseconds. A
	// client sends the later ones.
	Data   string `json:"data"`
	AsOfMS int64  `json:"as_of_ms"`
	// Popular says that the user has no known item, so that the items were found by their recent
	// popularity.
	Popular bool `json:"popular,omitempty"`
	// training step of the model that finds items, and digest of its state; absent without it
	Step  ringleader.Step `json:"step,omitempty"`
	State string          `json:"state,omitempty"`
	// the same of the ranker, if the server has one
	RankerStep  ringleader.Step `json:"ranker_step,omitempty"`
	RankerState string          `json:"ranker_state,omitempty"`
	// DefaultFeatures names the features for which the ranker has read the median or the commonest
	// value, for all items or for some: the request omits them, or has a value that the training
	// did not have.
	DefaultFeatures []string `json:"default_features,omitempty"`
	// RecentActionsMissing says that the store of recent actions has failed or was too slow, so
	// that the answer is made without them.
	RecentActionsMissing bool `json:"recent_actions_missing,omitempty"`
}

// Recommendation is one ranked item.
type Recommendation struct {
	Item    string   `json:"item"`
	Score   float64  `json:"score"`
	Text    string   `json:"text,omitempty"`
	Had     int      `json:"had,omitempty"`     // number of the user's actions with this item
	Because []Reason `json:"because,omitempty"` // the nearest other items of the user's actions
	// FoundAt is the place from 1 that the item had before the ranker sorted the items, and Labels
	// has the probability of each label. Both need a ranker.
	FoundAt int                `json:"found_at,omitempty"`
	Labels  map[string]float64 `json:"labels,omitempty"`

	index int32
}

// Reason is an item of the user's newest actions that resembles a recommended item.
type Reason struct {
	Item       string  `json:"item"`
	Text       string  `json:"text"`
	Similarity float64 `json:"similarity"` // cosine of the embeddings
	// number of actions with the item, among those that the model reads
	Times int `json:"times"`

	index int32
}

// refusal is an error that the client can correct, or can answer by trying again.
type refusal struct {
	status int // of HTTP
	text   string
}

func (r *refusal) Error() string { return r.text }

func refuse(status int, format string, args ...any) error {
	return &refusal{status, fmt.Sprintf(format, args...)}
}

func badRequest(format string, args ...any) error {
	return refuse(http.StatusBadRequest, format, args...)
}

var errQueueFull = refuse(http.StatusTooManyRequests, "the queue is full; try again later")

// query is a checked request.
type query struct {
	user        int32            // number in the data set; -1: unknown
	history     dataset.Sequence // oldest action first
	count       int
	allowed     []int32    // nil: all
	candidates  bool       // rank all allowed items
	hidden      []int32    // items that must not be recommended
	blocked     bitset.Set // further such items, which all requests share
	newOnly     bool       // hidden has all items of the history
	surface     int32      // where items are shown
	explain     bool
	unknown     []string
	lacksRecent bool // see Response.RecentActionsMissing

	// The remaining fields are for the ranker.
	timeMS      int64            // of the ranking
	past        dataset.Sequence // history by its clock, with the items that only it knows
	unretrieved []Recommendation // allowed items that only the ranker knows
	strangers   strangers
	table       *featureTable  // by which the features were read
	features    []*sentFeature // by featureTable.all; nil for one that the request omits
	places      map[int32]int  // of each item among the request's candidates
	defaults    []string       // see Response.DefaultFeatures
}

// checkRequest checks a request and looks up its user and items. features is nil without a ranker.
func (c *catalogue) checkRequest(r *Request, recalled recall, features *featureTable) (*query, error) {
	q := &query{user: -1, table: features, count: cmp.Or(r.Count, len(r.Candidates), defaultCount)}
	q.explain, q.candidates = r.Explain, r.Candidates != nil
	if err := c.checkLists(r); err != nil {
		return nil, err
	}
	if q.count < 1 || q.count > MaxCount {
		return nil, badRequest("count is %d: want 1 to %d", r.Count, MaxCount)
	}
	if r.User == "" && r.Actions == nil {
		return nil, badRequest("no user and no actions: want at least one of the two; a first visitor has an empty list of actions")
	}
	if err := c.readHistory(q, r, recalled); err != nil {
		return nil, err
	}
	if err := c.findSurface(q, r.Surface); err != nil {
		return nil, err
	}
	if r.Candidates != nil && c.ranks {
		q.allowed = c.findCandidates(q, r.Candidates)
	} else if r.Allowed != nil || r.Candidates != nil {
		q.allowed = c.findItems(q, slices.Concat(r.Allowed, r.Candidates))
	}
	if err := c.keepInterests(q, r.Interests); err != nil {
		return nil, err
	}
	q.blocked, _ = c.findBlocked()
	q.allowed = slices.DeleteFunc(q.allowed, func(item int32) bool {
		return !isStranger(item) && (q.blocked.Has(item) || c.isRetired(item))
	})
	q.hidden = c.findItems(q, r.Blocked)
	if q.newOnly = r.SkipSeen; q.newOnly {
		q.hidden = append(q.hidden, q.history.Item...)
	}
	skipped, err := c.skipActions(q, r.SkipActions)
	if err != nil {
		return nil, err
	}
	c.dropUnwantedStrangers(q, r.Blocked, skipped)
	c.hideFromRetriever(q)
	return q, c.readFeatures(q, r)
}

// skipActions hides the items on which the history has an action of some types, and returns
// these types.
func (c *catalogue) skipActions(q *query, types []string) (skipped bitset.Set, err error) {
	for _, name := range types {
		action := slices.Index(c.meta.Types, spelling.FindType(name, c.meta.Types, c.meta.Positive))
		if action < 0 {
			return nil, badRequest("skip_actions has %q: expected action types of the data set: %s", name, strings.Join(c.meta.Types, ", "))
		}
		skipped.Add(int32(action))
	}
	for i, action := range q.history.Action {
		if skipped.Has(action) {
			q.hidden = append(q.hidden, q.history.Item[i])
		}
	}
	return skipped, nil
}

// checkLists checks the lists of items that may be recommended.
func (c *catalogue) checkLists(r *Request) error {
	switch {
	case len(r.Candidates) > MaxCount:
		return badRequest("candidates has %d items: want at most %d", len(r.Candidates), MaxCount)
	case r.Allowed != nil && r.Candidates != nil:
		return badRequest("allowed and candidates have %d and %d items: want only one of the two fields",
			len(r.Allowed), len(r.Candidates))
	case !c.retrieves && r.Candidates == nil:
		return badRequest("candidates is missing: want the items to sort, because the server has only a ranker")
	}
	return nil
}

// keepInterests allows only the items of some interests, unless these are nil.
func (c *catalogue) keepInterests(q *query, interests []string) error {
	if interests == nil {
		return nil
	}
	if len(c.interests[""]) == c.meta.Items {
		return badRequest("interests has %d values: want none, because the data set was imported without --interest", len(interests))
	}
	wanted, all := map[string]bool{}, q.allowed == nil
	if all {
		q.allowed = []int32{}
	}
	for _, name := range interests {
		if all && !wanted[name] {
			q.allowed = append(q.allowed, c.interests[name]...)
		}
		wanted[name] = true
	}
	if !all {
		q.allowed = slices.DeleteFunc(q.allowed, func(i int32) bool {
			if isStranger(i) {
				return !wanted[""]
			}
			_, _, interest := c.data.Item(int(i))
			return !wanted[interest]
		})
	}
	return nil
}

// listCandidates returns the candidates that may be recommended, in the order of the request.
func (q *query) listCandidates() (list []Recommendation) {
	done := make(map[int32]bool, len(q.hidden)+len(q.allowed))
	for _, i := range q.hidden {
		done[i] = true
	}
	for _, i := range q.allowed {
		if !done[i] {
			done[i] = true
			list = append(list, Recommendation{index: i})
		}
	}
	return list
}

// findSurface finds the place where the items will be shown. Only a ranker needs the place.
func (c *catalogue) findSurface(q *query, surface string) (err error) {
	if surface == "" && !c.ranks {
		return nil
	}
	if c.surfaces == nil {
		return badRequest("surface is %q: want none, because the data set has no ranking requests", surface)
	}
	q.surface, err = findWord("surface", spelling.FindName(surface, c.surfaces), c.surfaces)
	return err
}

// findItems returns the known items, never nil, and adds the others to q.unknown.
func (c *catalogue) findItems(q *query, ids []string) []int32 {
	found := make([]int32, 0, len(ids))
	for _, id := range ids {
		if i, ok := c.findItem(id); ok {
			found = append(found, i)
		} else {
			q.unknown = append(q.unknown, id)
		}
	}
	return found
}

// readHistory gives a query the user's actions: those of the data set, the recent ones, and those
// of the request.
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
