package server

import (
	"cmp"
	"context"
	"math"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
)

func TestResentActionCountsOnce(t *testing.T) {
	s := newTestServer(t, nil)
	c, q := s.catalogue, s.Data.User(0)
	last := len(q.Item) - 1
	known := Action{Item: c.itemID(q.Item[last]), TimeMS: q.TimeMS[last], Action: c.meta.Types[q.Action[last]]}
	if q.Surface != nil {
		known.Surface = c.meta.Surfaces[q.Surface[last]]
	}
	later, untimed := known, known
	later.TimeMS, untimed.TimeMS = known.TimeMS+1, 0
	for more, actions := range [][]Action{{known}, {later, known, later}, {untimed, untimed}} {
		if r := mustRecommend(t, s, Request{User: q.ID, Actions: actions}); r.Actions != len(q.Item)+more || r.AsOfMS != s.AsOfMS {
			t.Errorf("%+v: %d actions as of %d, want %d", actions, r.Actions, r.AsOfMS, len(q.Item)+more)
		}
	}
}

func TestUserWithoutKnownItemGetsPopular(t *testing.T) {
	s := newTestServer(t, nil)
	c, counts := s.catalogue, map[string]float64{}
	for u := range s.Data.Users() {
		q := s.Data.User(u)
		for i, item := range q.Item {
			if c.meta.Positive[q.Action[i]] {
				counts[c.itemID(item)] += math.Pow(.5, float64(s.AsOfMS-q.TimeMS[i])/(3*dayMS))
			}
		}
	}
	r := mustRecommend(t, s, Request{Count: 60, Actions: []Action{{Item: "new", Action: c.meta.Types[0], Surface: c.firstSurface()}}})
	if !r.Popular || r.Items[0].Score == 0 ||
		!slices.IsSortedFunc(r.Items, func(a, b Recommendation) int { return cmp.Compare(counts[b.Item], counts[a.Item]) }) {
		t.Errorf("%+v, counts %v", r, counts)
	}
}

func TestInterestsFilter(t *testing.T) {
	s := newTestServer(t, nil)
	user := s.Data.User(0).ID
	_, _, interest := s.Data.Item(0)
	var want []Recommendation
	var all []string
	for _, x := range mustRecommend(t, s, Request{User: user, Count: 60}).Items {
		if _, _, have := s.Data.Item(int(s.catalogue.items[x.Item])); have == interest {
			want = append(want, x)
		}
		all = append(all, x.Item)
	}
	for _, candidates := range [][]string{nil, all} {
		got := mustRecommend(t, s, Request{User: user, Count: 60, Candidates: candidates, Interests: []string{interest, "none", interest}}).Items
		if len(want) == 60 || !slices.EqualFunc(got, want, func(a, b Recommendation) bool { return a.Item == b.Item }) {
			t.Errorf("%v, want %v", got, want)
		}
	}
}

// TestWaitingRequestFollowsTheData: a request that was checked against the old catalogue gets the
// answer of the new one.
func TestWaitingRequestFollowsTheData(t *testing.T) {
	dir := t.TempDir()
	_, err := synth.Write(dir, synth.Options{Users: 50, Items: 20, Dim: 8, Actions: 20, Seed: 9})
	noError(t, err)
	next, err := dataset.OpenAll(t.Context(), dataset.Dir(dir), t.TempDir())
	noError(t, err)
	t.Cleanup(func() { noError(t, next.Close()) })
	done := false
	s := newTestServer(t, func(o *Options) {
		o.NextEdition = func(context.Context) (*Edition, error) {
			return &Edition{
				Data: next, AsOfMS: next.Meta().LastMS, Model: newUntrainedModel(t, next), Done: func(err error) { done = err == nil },
			}, nil
		}
	})
	s.stopLanes()
	request := Request{User: "user000001", Count: 60}
	q, err := s.pool.Load().checkRequest(&request, recall{})
	noError(t, err)
	waiting := &task{ctx: t.Context(), request: &request, query: q, checked: s.pool.Load(), done: make(chan result, 1)}
	s.queue <- waiting
	noError(t, s.loadNextEdition(t.Context()))
	s.startLanes()
	got, want := <-waiting.done, mustRecommend(t, s, request)
	noError(t, got.err)
	if !done || len(want.Items) != 20 || got.response.Actions != want.Actions || got.response.Items[0].Score != want.Items[0].Score {
		t.Errorf("%+v, want %+v", got.response, want)
	}
}
