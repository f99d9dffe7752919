package server

import (
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
)

func (r *Response) itemIDs() (ids []string) {
	for _, item := range r.Items {
		ids = append(ids, item.Item)
	}
	return ids
}

// TestFilters checks that filters remove items, and keep the order of the others.
func TestFilters(t *testing.T) {
	s := newTestServer(t, nil)
	const user = "user000001"
	items := s.Data.Meta().Items
	all := mustRecommend(t, s, Request{User: user, Count: items})
	ranked := all.itemIDs()
	if len(ranked) != items || !slices.IsSortedFunc(all.Items, func(a, b Recommendation) int { return compareDescending(a.Score, b.Score) }) {
		t.Fatalf("%d items, want %d, sorted: %+v", len(ranked), items, all.Items)
	}
	past, _ := s.catalogue.findUser(user)
	seen := func(id string) bool { return slices.Contains(past.Item, s.catalogue.items[id]) }
	for _, c := range []struct {
		name   string
		change func(*Request)
		remove func(id string) bool
	}{
		{"seen items", func(r *Request) { r.SkipSeen = true }, seen},
		{"allowed items", func(r *Request) { r.Allowed = []string{ranked[30], ranked[7], ranked[7], "unknown"} }, func(id string) bool { return id != ranked[7] && id != ranked[30] }},
		{"no allowed items", func(r *Request) { r.Allowed = []string{} }, func(string) bool { return true }},
		{"blocked items", func(r *Request) { r.Blocked = ranked[:3] }, func(id string) bool { return slices.Contains(ranked[:3], id) }},
		{"few items", func(r *Request) { r.Count = 4 }, func(id string) bool { return !slices.Contains(ranked[:4], id) }},
	} {
		r := Request{User: user, Count: items}
		c.change(&r)
		answer := mustRecommend(t, s, r)
		if got, want := answer.itemIDs(), slices.DeleteFunc(slices.Clone(ranked), c.remove); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", c.name, got, want)
		}
	}
}

func compareDescending(a, b float64) int {
	switch {
	case a > b:
		return -1
	case a < b:
		return 1
	}
	return 0
}

// TestPastInRequest sends the past of a user as actions, in any order. The answer is that for the
// user of the data set.
func TestPastInRequest(t *testing.T) {
	s := newTestServer(t, nil)
	want := mustRecommend(t, s, Request{User: "user000002", Explain: true})
	past, found := s.catalogue.findUser("user000002")
	if !found || len(past.Item) < 2 {
		t.Fatalf("user of %d actions", len(past.Item))
	}
	r := Request{User: "someone new", Explain: true, Actions: listActions(s.catalogue, &past)}
	newest := slices.Clone(r.Actions)
	// Actions with equal times keep their order.
	slices.SortStableFunc(r.Actions, func(a, b Action) int { return int(b.TimeMS - a.TimeMS) })
	got := mustRecommend(t, s, r)
	if !slices.Equal(got.itemIDs(), want.itemIDs()) || got.Actions != want.Actions || got.Items[0].Because[0] != want.Items[0].Because[0] {
		t.Errorf("%+v\nwant %+v", got, want)
	}
	// The past of the data set may end earlier.
	s.catalogue.asOfMS = past.TimeMS[len(past.TimeMS)/2]
	half, _ := s.catalogue.findUser("user000002")
	got = mustRecommend(t, s, Request{User: "user000002", Actions: newest[len(half.Item):]})
	if len(half.Item) == len(past.Item) || !slices.Equal(got.itemIDs(), want.itemIDs()) || got.Actions != want.Actions {
		t.Errorf("%d actions in the request: %v, want %v", len(past.Item)-len(half.Item), got.itemIDs(), want.itemIDs())
	}
}

func listActions(c *catalogue, s *dataset.Sequence) (actions []Action) {
	for i := range s.Item {
		a := Action{Item: c.itemID(s.Item[i]), TimeMS: s.TimeMS[i], Action: c.meta.Types[s.Action[i]]}
		if s.Surface != nil {
			a.Surface = c.meta.Surfaces[s.Surface[i]]
		}
		if s.Duration != nil {
			a.Duration = s.Duration[i]
		}
		actions = append(actions, a)
	}
	return actions
}

// TestUnknownItems checks that new items of a shop, which the model does not know, do no harm.
func TestUnknownItems(t *testing.T) {
	s := newTestServer(t, nil)
	want := mustRecommend(t, s, Request{User: "user000003"})
	got := mustRecommend(t, s, Request{User: "user000003", Actions: []Action{{Item: "brand new", Action: s.Data.Meta().Types[0], Surface: s.catalogue.firstSurface()}}})
	if !slices.Equal(got.itemIDs(), want.itemIDs()) || !slices.Equal(got.Unknown, []string{"brand new"}) {
		t.Errorf("%+v, want %+v", got, want)
	}
}
