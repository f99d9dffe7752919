package server

import (
	"context"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/ranker"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// newUntrainedRanker returns a ranker, which already depends on all features.
func newUntrainedRanker(t *testing.T, d *dataset.Dataset) *Model {
	t.Helper()
	spec, err := job.Default("tiny")
	noError(t, err)
	w := spec.What
	w.Task, w.Model = recspec.TaskRank, recspec.Model{}
	w.Ranker = recspec.Ranker{User: "pinnersage", Past: 10, Match: true, Tower: recspec.TowerTransformer, Width: 8, Heads: 2, Layers: 1, Cross: 1, Hidden: 8}
	w.DataDigest = d.Meta().Digest
	m, err := model.NewTrainable(w, d.Meta())
	noError(t, err)
	return initialModel(t, m, w)
}

// newRankingServer returns a server whose ranker sorts by the first label.
func newRankingServer(t *testing.T) *server {
	t.Helper()
	return newTestServer(t, func(o *Options) { o.Rankers = []*Model{newUntrainedRanker(t, o.Data)} })
}

// evaluatedRow is an impression of the evaluation, with the probability of each label.
type evaluatedRow struct {
	user, item, surface string
	timeMS              int64
	labels              []float64
}

// evaluateRanker scores the impressions of a data set as the command evaluate does.
func evaluateRanker(t *testing.T, d *dataset.Dataset, m *Model, dev device.Device, data ranking.Arrival) (rows []evaluatedRow) {
	t.Helper()
	log, err := impressions.Open(t.Context(), d)
	noError(t, err)
	defer func() { noError(t, log.Close()) }()
	shown, err := ranking.Load(t.Context(), log, ranking.Selection{})
	noError(t, err)
	r, err := shown.OpenRanker(t.Context(), ranker.Trained{What: m.Job, Inputs: m.Trained})
	noError(t, err)
	scores, err := shown.Score(t.Context(), r, m.Params, dev, data)
	noError(t, err)
	logits := scores.Logits
	for _, users := range log.SampleUsers(math.MaxInt, true) {
		g, err := log.LoadRequests(t.Context(), users, shown.Meta.CutMS, shown.Meta.UntilMS)
		noError(t, err)
		for _, request := range g.Requests {
			for i, item := range request.AppendItems(nil) {
				row := evaluatedRow{user: log.Data().User(int(request.User)).ID, surface: request.Surface(i), timeMS: request.TimeMS()}
				row.item, _, _ = log.Data().Item(int(item))
				for range shown.Meta.Labels {
					row.labels, logits = append(row.labels, 1/(1+math.Exp(-float64(logits[0])))), logits[1:]
				}
				rows = append(rows, row)
			}
		}
	}
	return rows
}

// TestRankerScores sends the impressions of the evaluation to a server whose data ends just before
// each. The probabilities are those of the evaluation, except for the order in which products add
// numbers, which depends on the number of impressions that are scored together.
func TestRankerScores(t *testing.T) {
	s := newRankingServer(t)
	rows := evaluateRanker(t, s.Data, s.Rankers[0], s.Device, ranking.Hourly)
	for _, row := range rows {
		s.catalogue.asOfMS = row.timeMS - 1
		answer := mustRecommend(t, s, Request{User: row.user, Candidates: []string{row.item}, Surface: row.surface})
		for l, label := range s.Data.Meta().Ranking.Labels {
			if got := answer.Items[0].Labels.ByName()[label]; math.Abs(got-row.labels[l]) > 1e-6 {
				t.Errorf("%+v: %s has the probability %v", row, label, got)
			}
		}
	}
	if len(rows) < 100 {
		t.Errorf("only %d impressions are compared", len(rows))
	}
}

// TestRankerReadsNewActions: the ranker sees the actions of a request as it sees those of the data
// set.
func TestRankerReadsNewActions(t *testing.T) {
	s := newRankingServer(t)
	past, _ := s.catalogue.findUser("user000002")
	actions, n := listActions(s.catalogue, &past), len(past.Item)
	// Counters do not see the hour of the request, nor user vectors its day.
	hourMS := past.TimeMS[n-1] / 3_600_000 * 3_600_000
	request := Request{User: "user000002", Surface: "home", TimeMS: past.TimeMS[n-1] + 1, Candidates: []string{"item00001", "item00002"}}
	s.catalogue.asOfMS = past.TimeMS[n-1]
	want := mustRecommend(t, s, request)
	s.catalogue.asOfMS = hourMS - 1
	before, _ := s.catalogue.findUser("user000002")
	without := mustRecommend(t, s, request)
	request.Actions = actions[len(before.Item):]
	got := mustRecommend(t, s, request)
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
		if found[i.FoundAt-1] != i.Item || i.Score != i.Labels.ByName()["click"] {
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
		q, err := s.pool.Load().checkRequest(&r, recall{})
		noError(t, err)
		tasks = append(tasks, &task{query: q, done: make(chan result, 1)})
	}
	s.stopLanes()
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
		o.Model, o.Rankers = nil, []*Model{newUntrainedRanker(t, o.Data)}
	})
	shown := alone.catalogue.pageItems
	past, _ := alone.catalogue.findUser("user000002")
	r := Request{User: "someone new", Actions: listActions(alone.catalogue, &past), Surface: "home", Candidates: append(shown[:9:9], shown[4], "unknown"), Blocked: shown[:1], Explain: true}
	want, got := mustRecommend(t, both, r), mustRecommend(t, alone, r)
	if !slices.EqualFunc(got.Items, want.Items, func(a, b Recommendation) bool {
		return a.Item == b.Item && math.Abs(a.Score-b.Score) < 1e-6 && a.Had == b.Had
	}) || len(got.Items) != 9 {
		t.Errorf("%+v\nwant %+v", got.Items, want.Items)
	}
	for _, i := range got.Items {
		if append(shown[:9:9], "unknown")[i.FoundAt] != i.Item {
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
	next := *s.Rankers[0]
	next.Step, next.State = 8, 0xFACE
	s.NextRanker = func(context.Context, int) (*Model, error) { return &next, nil }
	noError(t, s.loadNextModels(t.Context()))
	if r := mustRecommend(t, s, Request{User: "user000001", Surface: "home"}); r.RankerStep != 8 || r.Step != 7 {
		t.Errorf("ranked by step %d, found by step %d; want 8 and 7", r.RankerStep, r.Step)
	}
	damaged := next
	damaged.Params = slices.Clone(next.Params)
	damaged.Params[0].Data = []float32{float32(math.NaN())}
	s.NextRanker = func(context.Context, int) (*Model, error) { return &damaged, nil }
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
		o.Rankers = []*Model{newUntrainedRanker(t, o.Data)}
		for _, p := range o.Rankers[0].Params {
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
