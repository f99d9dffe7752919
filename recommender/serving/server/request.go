package server

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/bitset"
	"github.com/ringleader-dev/ringleader/internal/spelling"
	"github.com/ringleader-dev/ringleader/recommender/ranker/live"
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
	// Features has the ranker's own features by name: one value for all items, or a list with a
	// value for each of Candidates.
	Features map[string]served.Feature `json:"features,omitempty"`
	// TimeMS is the time of the request for the ranker, in unix milliseconds. 0: see Clock.
	TimeMS int64 `json:"time_ms,omitempty"`
	// Request is the id under which the served log has the page. Empty: the server makes one.
	Request string `json:"request,omitempty"`
	Arm     string `json:"arm,omitempty"` // of the experiment; empty: the user's own
	Pins    []Pin  `json:"pins,omitempty"`
	Limit   *Limit `json:"limit,omitempty"`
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
	// Request is the id of the page on which the user has acted, for the served log.
	Request string  `json:"request,omitempty"`
	Value   float64 `json:"value,omitempty"` // such as the revenue, for the served log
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
	Popular bool `json:"popular,omitzero"`
	// training step of the model that finds items, and digest of its state; absent without it
	Step  ringleader.Step `json:"step,omitzero"`
	State string          `json:"state,omitzero"`
	// the same of the ranker, if the server has one
	RankerStep  ringleader.Step `json:"ranker_step,omitzero"`
	RankerState string          `json:"ranker_state,omitzero"`
	// DefaultFeatures names the features for which the ranker has read the median or the commonest
	// value, for all items or for some: the request omits them, or has a value that the training
	// did not have.
	DefaultFeatures []string `json:"default_features,omitempty"`
	// RecentActionsMissing says that the store of recent actions has failed or was too slow, so
	// that the answer is made without them.
	RecentActionsMissing bool `json:"recent_actions_missing,omitzero"`
	// IgnoredFeatures names the features of the request that the ranker does not read.
	IgnoredFeatures []string `json:"ignored_features,omitempty"`
	// DroppedPins lists the pinned items that are unknown, blocked, retired or filtered out.
	DroppedPins []string `json:"dropped_pins,omitempty"`
	// Request is the id of the page, if the request has one, or the server logs or explores.
	Request    string `json:"request,omitzero"`
	Experiment string `json:"experiment,omitzero"`
	Arm        string `json:"arm,omitzero"`

	page *served.Page // nil: nothing is logged
}

// Recommendation is one ranked item.
type Recommendation struct {
	Item    string   `json:"item"`
	Score   float64  `json:"score"`
	Text    string   `json:"text,omitzero"`
	Had     int      `json:"had,omitzero"`      // number of the user's actions with this item
	Because []Reason `json:"because,omitempty"` // the nearest other items of the user's actions
	// FoundAt is the place from 1 that the item had before the ranker sorted the items, and Labels
	// has the probability of each label. Both need a ranker.
	FoundAt int    `json:"found_at,omitzero"`
	Labels  Labels `json:"labels,omitempty"`
	// PlacedBy is served.ByPin or served.ByExploration, or empty for a place by the score.
	PlacedBy string `json:"placed_by,omitzero"`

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

// query is a checked request.
type query struct {
	user          int32            // number in the data set; -1: unknown
	history       dataset.Sequence // oldest action first
	count         int
	allowed       []int32    // nil: all
	candidates    bool       // rank all allowed items
	hidden        []int32    // items that must not be recommended
	blocked       bitset.Set // further such items, which all requests share
	newOnly       bool       // hidden has all items of the history
	surface       int32      // where items are shown
	hasNewSurface bool       // so a ranker reads the first one
	explain       bool
	unknown       []string
	lacksRecent   bool // see Response.RecentActionsMissing

	arm        int
	isAssigned bool                  // chance has chosen the arm
	sent       []served.NamedFeature // sorted by name
	places     map[int32]int         // of each item among the request's candidates
	ignored    []string              // see Response.IgnoredFeatures
	found      []Recommendation      // the items of the answer so far

	id          string                // see Response.Request
	explore     float64               // see Policy
	reserved    map[int32]reservation // by item
	tally       tally                 // of the reserved items, until arrange adds the others
	droppedPins []string
	refusal     error // that only the found items have shown

	// The remaining fields are for the ranker.
	factors     []float64        // found items x RankBy.Products: the weight times the number
	ranker      *sorter          // of the arm; nil: it has none
	timeMS      int64            // of the ranking
	past        dataset.Sequence // history by its clock, with the items that only it knows
	unretrieved []Recommendation // allowed items that only the ranker knows
	strangers   strangers
	features    live.Sent
	defaults    []string // see Response.DefaultFeatures
}

// checkRequest checks a request, chooses its arm, looks up its user and items, and reserves places.
func (p *pool) checkRequest(r *Request, recalled recall) (*query, error) {
	q, err := p.lookUpRequest(r, recalled)
	if err == nil {
		err = p.chooseArm(q, r)
	}
	if err == nil {
		err = p.readFeatures(q, r)
	}
	if err == nil {
		err = p.readLimit(q, r.Limit)
	}
	if err == nil {
		err = p.readPins(q, r.Pins)
	}
	if err != nil {
		return nil, err
	}
	if q.id = r.Request; q.id == "" && (p.logs || q.explore > 0) {
		q.id = rand.Text()
	}
	p.explorePlaces(q, r.User)
	p.hideFromRetriever(q)
	return q, nil
}

// lookUpRequest is the part of checkRequest that is the same for all arms.
func (c *catalogue) lookUpRequest(r *Request, recalled recall) (*query, error) {
	q := &query{user: -1, count: cmp.Or(r.Count, len(r.Candidates), defaultCount)}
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
	if r.Candidates != nil && (c.ranks || !c.retrieves) {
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
	return q, nil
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
	case !c.retrieves && !c.ranks && r.Candidates == nil:
		return badRequest("candidates is missing: want the items in their order, because the server has no model")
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
	list = make([]Recommendation, 0, len(q.allowed))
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

// findSurface finds the place where the items will be shown. Only a ranker needs the place. A
// server that logs takes a new one too, or no ranker could ever learn it.
func (c *catalogue) findSurface(q *query, surface string) (err error) {
	q.hasNewSurface = c.logs && surface != "" && len(surface) <= maxID && !slices.Contains(c.surfaces, spelling.FindName(surface, c.surfaces))
	if surface == "" && !c.ranks || q.hasNewSurface {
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
