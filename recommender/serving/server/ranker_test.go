package server

import (
	"context"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
	"github.com/ringleader-dev/ringleader/recommender/model"
)

// newUntrainedRanker returns a ranker, which already depends on all features.
func newUntrainedRanker(t *testing.T, d *dataset.Dataset) *Model {
	t.Helper()
	spec, err := job.Default("tiny")
	noError(t, err)
	w := spec.What
	w.Task, w.Model = recspec.TaskRank, recspec.Model{}
	w.Ranker = recspec.Ranker{User: "pinnersage", Past: 10, Match: true, Tower: recspec.TowerTransformer, Width: 8, Heads: 2, Layers: 1, Cross: 1, Hidden: 8}
	m, err := model.NewRanker(w, d.Meta())
	noError(t, err)
	return initialModel(t, m, w)
}

// newRankingServer returns a server whose ranker sorts by the first label.
func newRankingServer(t *testing.T) *server {
	t.Helper()
	return newTestServer(t, func(o *Options) { o.Ranker, o.RankBy = newUntrainedRanker(t, o.Data), []float64{1, 0} })
}

// TestRankerScores sends the impressions of the evaluation to the server. The probabilities are
// those of the evaluation, except for the order in which products add numbers, which depends on the
// number of impressions that are scored together. For an impression alone, they are equal to the
// bit.
func TestRankerScores(t *testing.T) {
	s := newRankingServer(t)
	shown, err := ranking.Load(t.Context(), s.Data)
	noError(t, err)
	evaluated, err := shown.Score(t.Context(), s.Data, s.Ranker.Job, s.Ranker.Params, s.Device)
	noError(t, err)
	requests, err := s.Data.LoadRequests(t.Context(), 0, s.Data.Meta().Users)
	noError(t, err)
	stage := s.pool.Load().ranker
	alone, err := stage.network.NewScorer(s.Device, s.Ranker.Params, stage.items)
	noError(t, err)
	defer func() { noError(t, alone.Close()) }()
	var b dataset.RequestBatch
	logits, compared, n, dim := evaluated.Logits, 0, len(shown.Meta.Counters), s.Data.Meta().VectorDim
	for _, r := range requests {
		now, user := r.TimeMS[r.Index], s.Data.User(int(r.User[r.Index]))
		if now < shown.Meta.CutMS {
			continue
		}
		s.catalogue.asOfMS = now - 1
		for i := int(r.Offset[r.Index]); i < int(r.Offset[r.Index+1]); i++ {
			b.Reset()
			b.Add(0, &dataset.Request{
				TimeMS: now, Item: r.Item[i : i+1], Surface: r.Surface[i : i+1], Labels: r.Labels[i : i+1],
				Counters: r.Counters[i*n : (i+1)*n], UserVectors: r.UserVectors[r.Index*dim : (r.Index+1)*dim],
			}, &user, s.Ranker.Job.Ranker.Past, 0)
			same, err := alone.Scores(t.Context(), &b)
			noError(t, err)
			id := s.catalogue.itemID(r.Item[i])
			answer := mustRecommend(t, s, Request{User: user.ID, Candidates: []string{id}, Surface: shown.Meta.Surfaces[r.Surface[i]]})
			for l, label := range shown.Meta.Labels {
				got := answer.Items[0].Labels[label]
				if got != sigmoid(same[l]) || math.Abs(got-sigmoid(logits[l])) > 1e-6 {
					t.Errorf("request %d, item %s: %s has probability %v, want %v, and nearly %v", r.Number(), id, label, got, sigmoid(same[l]), sigmoid(logits[l]))
				}
			}
			logits = logits[len(same):]
			compared++
		}
	}
	if len(logits) != 0 || compared < 100 {
		t.Errorf("%d impressions compared, %d logits left", compared, len(logits))
	}
}

// TestRankerReadsNewActions: the ranker sees the actions of a request as it sees those of the data
// set.
func TestRankerReadsNewActions(t *testing.T) {
	s := newRankingServer(t)
	past, _ := s.catalogue.findUser("user000002")
	actions, n := listActions(s.catalogue, &past), len(past.Item)
	s.catalogue.asOfMS = past.TimeMS[n-1]
	want := mustRecommend(t, s, Request{User: "user000002", Surface: "home"})
	// Counters and user vectors do not see the day of the request.
	s.catalogue.asOfMS = past.TimeMS[n-1]/dayMS*dayMS - 1
	before, _ := s.catalogue.findUser("user000002")
	got := mustRecommend(t, s, Request{User: "user000002", Surface: "home", Actions: actions[len(before.Item):]})
	without := mustRecommend(t, s, Request{User: "user000002", Surface: "home"})
	if len(before.Item) == n || !slices.EqualFunc(got.Items, want.Items, func(a, b Recommendation) bool { return a.Item == b.Item && a.Score == b.Score }) {
		t.Errorf("%d new actions: %+v\nwant %+v", n-len(before.Item), got.Items, want.Items)
	}
	if without.Items[0].Score == got.Items[0].Score {
		t.Error("the new actions do not change the score")
	}
}

// TestRankerSortsFound: the ranker sorts what the search alone finds.
func TestRankerSortsFound(t *testing.T) {
	alone, s := newTestServer(t, nil), newRankingServer(t)
	items := s.Data.Meta().Items
	before := mustRecommend(t, alone, Request{User: "user000001", Count: items})
	found := before.itemIDs()
	all := mustRecommend(t, s, Request{User: "user000001", Count: items, Surface: "search"})
	if !slices.IsSortedFunc(all.Items, func(a, b Recommendation) int { return compareDescending(a.Score, b.Score) }) || len(all.Items) != items || all.RankerStep != 7 {
		t.Errorf("%d items, want %d, sorted: %+v", len(all.Items), items, all)
	}
	for _, i := range all.Items {
		if found[i.FoundAt-1] != i.Item || i.Score != i.Labels["click"] {
			t.Errorf("%+v: the search has %s at this place", i, found[i.FoundAt-1])
		}
	}
	few := mustRecommend(t, s, Request{User: "user000001", Count: 3, Surface: "search"})
	if !slices.Equal(few.itemIDs(), all.itemIDs()[:3]) {
		t.Errorf("3 items: %v, want %v", few.itemIDs(), all.itemIDs()[:3])
	}
	page := mustRecommend(t, s, Request{User: "user000001", Candidates: found[20:40], Blocked: found[20:21], Surface: "search"})
	if want := slices.DeleteFunc(all.itemIDs(), func(id string) bool { return !slices.Contains(found[21:40], id) }); !slices.Equal(page.itemIDs(), want) {
		t.Errorf("candidates: %v, want %v", page.itemIDs(), want)
	}
	if w := send(s, "GET", "/?user=user000001&surface=search", "", nil); w.Code != 200 || !strings.Contains(w.Body.String(), "before the ranker") {
		t.Errorf("page: status %d, %s", w.Code, w.Body)
	}
}

// TestRankerTogether: requests that are answered together get the answers that they get alone, also
// beside a request without items.
func TestRankerTogether(t *testing.T) {
	s := newRankingServer(t)
	var tasks []*task
	var want []Response
	for _, r := range []Request{{User: "user000001", Surface: "home"}, {User: "user000002", Surface: "search", Candidates: []string{}}, {User: "user000003", Surface: "search", Count: 30}} {
		want = append(want, mustRecommend(t, s, r))
		q, err := s.catalogue.checkRequest(&r, recall{})
		noError(t, err)
		tasks = append(tasks, &task{query: q, done: make(chan result, 1)})
	}
	stopPool(s)
	noError(t, s.pool.Load().workers[0].answerTogether(tasks))
	for k, one := range tasks {
		got := (<-one.done).response
		if !slices.EqualFunc(got.Items, want[k].Items, func(a, b Recommendation) bool { return a.Item == b.Item && math.Abs(a.Score-b.Score) < 1e-6 }) {
			t.Errorf("request %d: %+v\nwant %+v", k, got.Items, want[k].Items)
		}
	}
}

// TestRankerAlone: a server without a model that finds items gives candidates the scores that they
// get beside such a model.
func TestRankerAlone(t *testing.T) {
	both := newRankingServer(t)
	alone := newTestServer(t, func(o *Options) {
		o.Model, o.Ranker, o.RankBy = nil, newUntrainedRanker(t, o.Data), []float64{1, 0}
	})
	shown := alone.catalogue.pageItems
	past, _ := alone.catalogue.findUser("user000002")
	r := Request{User: "someone new", Actions: listActions(alone.catalogue, &past), Surface: "home", Candidates: append(shown[:9:9], shown[4], "unknown"), Blocked: shown[:1], Explain: true}
	want, got := mustRecommend(t, both, r), mustRecommend(t, alone, r)
	if !slices.EqualFunc(got.Items, want.Items, func(a, b Recommendation) bool {
		return a.Item == b.Item && math.Abs(a.Score-b.Score) < 1e-6 && a.Had == b.Had
	}) || len(got.Items) != 8 {
		t.Errorf("%+v\nwant %+v", got.Items, want.Items)
	}
	for _, i := range got.Items {
		if shown[i.FoundAt] != i.Item {
			t.Errorf("item %s was candidate %d, want %s", i.Item, i.FoundAt, shown[i.FoundAt])
		}
	}
	if got.RankerStep != 7 || got.State != "" || got.Actions != len(past.Item) || !slices.Equal(got.Unknown, []string{"unknown"}) {
		t.Errorf("%+v", got)
	}
	if w := send(alone, "POST", "/v1/recommend", `{"user": "user000001", "surface": "home"}`, nil); w.Code != 400 || !strings.Contains(w.Body.String(), "candidates is missing: want the items to sort") {
		t.Errorf("without candidates: status %d, %s", w.Code, w.Body)
	}
	if w := send(alone, "GET", "/", "", nil); w.Code != 200 || strings.Count(w.Body.String(), "before the ranker") != defaultCount {
		t.Errorf("page: status %d, %s", w.Code, w.Body)
	}
}

// TestRankerReload: the server keeps its ranker if the newer one is damaged.
func TestRankerReload(t *testing.T) {
	s := newRankingServer(t)
	next := *s.Ranker
	next.Step, next.State = 8, 0xFACE
	s.NextRanker = func(context.Context) (*Model, error) { return &next, nil }
	noError(t, s.loadNextModels(t.Context()))
	if r := mustRecommend(t, s, Request{User: "user000001", Surface: "home"}); r.RankerStep != 8 || r.Step != 7 {
		t.Errorf("ranked by step %d, found by step %d; want 8 and 7", r.RankerStep, r.Step)
	}
	damaged := next
	damaged.Params = slices.Clone(next.Params)
	damaged.Params[0].Data = []float32{float32(math.NaN())}
	s.NextRanker = func(context.Context) (*Model, error) { return &damaged, nil }
	if err := s.loadNextModels(t.Context()); err == nil || !strings.Contains(err.Error(), "has the element NaN; want finite numbers") {
		t.Errorf("damaged ranker: %v", err)
	}
	if r := mustRecommend(t, s, Request{User: "user000001", Surface: "home"}); r.RankerStep != 8 {
		t.Errorf("ranked by step %d, want 8", r.RankerStep)
	}
}

// TestRankerOverflow: a ranker with finite parameters that computes no finite probability gives an
// error, and not an empty answer.
func TestRankerOverflow(t *testing.T) {
	s := newTestServer(t, func(o *Options) {
		o.Ranker, o.RankBy = newUntrainedRanker(t, o.Data), []float64{1, 0}
		for _, p := range o.Ranker.Params {
			for i := range p.Data {
				p.Data[i] = math.MaxFloat32
			}
		}
	})
	if w := send(s, "POST", "/v1/recommend", `{"user": "user000001", "surface": "home"}`, nil); w.Code != http.StatusInternalServerError || !strings.Contains(w.Body.String(), "internal error") {
		t.Errorf("status %d, %s", w.Code, w.Body)
	}
}

func TestRankerRefuses(t *testing.T) {
	s := newRankingServer(t)
	for body, want := range map[string]string{
		`{"user": "user000001"}`: `surface is \"\": want one of home, search`,
		`{"user": "user000001", "surface": "home", "allowed": ["a"], "candidates": ["a", "b"]}`:              "allowed and candidates have 1 and 2 items: want only one of the two fields",
		`{"user": "user000001", "surface": "home", "candidates": ["a"` + strings.Repeat(`,"a"`, 1000) + `]}`: "candidates has 1001 items: want at most 1000",
	} {
		if w := send(s, "POST", "/v1/recommend", body, nil); w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%.80s: status %d, %s; want %s", body, w.Code, w.Body, want)
		}
	}
	// Clients may send the place to a server without a ranker, which does not use it.
	withoutRanker := newTestServer(t, nil)
	for place, want := range map[string]int{"home": http.StatusOK, "moon": http.StatusBadRequest} {
		if w := send(withoutRanker, "POST", "/v1/recommend", `{"user": "user000001", "surface": "`+place+`"}`, nil); w.Code != want {
			t.Errorf("surface %s without a ranker: status %d, %s", place, w.Code, w.Body)
		}
	}
}
