//go:build !lean

package server

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/dataset/served/join"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/proto/servingpb"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
	"github.com/ringleader-dev/ringleader/recommender/experiment"
)

// serveArms serves two different rankers, and an arm without one.
func serveArms(t *testing.T, d *dataset.Dataset, change func(*Options)) *server {
	return serveData(t, d, func(o *Options) {
		a, b := newUntrainedRanker(t, d), newUntrainedRanker(t, d)
		b.State = 0xB
		for _, p := range b.Params {
			for i := range p.Data {
				p.Data[i] *= 1.5
			}
		}
		o.Rankers = []*Model{a, b, nil}
		var err error
		o.Experiment, err = experiment.NewDesign("march", []string{"old", "new", "plain"}, nil)
		if noError(t, err); change != nil {
			change(o)
		}
	})
}

// TestArms compares each arm with a server that has only its ranker, also within one batch.
func TestArms(t *testing.T) {
	d := openFolder(t, importPages(t, 9))
	s := serveArms(t, d, nil)
	alone := map[string]*server{}
	for arm, name := range s.Experiment.ListArms() {
		alone[name] = serveData(t, d, func(o *Options) { o.Rankers = s.Rankers[arm : arm+1] })
	}
	var tasks []*task
	var want []Response
	answered := map[string]bool{}
	for u := range 12 {
		r := Request{User: fmt.Sprint("c", u), Count: 5}
		got := mustRecommend(t, s, r)
		own := mustRecommend(t, alone[got.Arm], r)
		if got.Arm != s.Experiment.Arms[s.Experiment.Assign(r.User)].Name || got.Experiment != "march" || got.RankerState != own.RankerState || !reflect.DeepEqual(got.Items, own.Items) {
			t.Errorf("%s gets %+v, want %+v", r.User, got, own)
		}
		q, err := s.pool.Load().checkRequest(&r, recall{})
		noError(t, err)
		answered[got.Arm], want, tasks = true, append(want, got), append(tasks, &task{query: q, done: make(chan result, 1)})
	}
	call, err := servingpb.NewRecommendServiceClient(dialServer(t, s)).Recommend(t.Context(), &servingpb.RecommendRequest{User: "c1", Arm: "new", Request: "mine"})
	if err != nil || call.Arm != "new" || call.Request != "mine" || call.RankerState != s.Rankers[1].State.String() || len(answered) != 3 {
		t.Errorf("the named arm gives %v, %v; the users have the arms %v", call, err, answered)
	}
	if visitor := mustRecommend(t, s, Request{Actions: []Action{}}); visitor.Arm != "old" {
		t.Errorf("a visitor gets the arm %s, want the control", visitor.Arm)
	}
	if w := send(s, "POST", "/v1/recommend", `{"user": "c1", "arm": "x"}`, nil); w.Code != 400 || !strings.Contains(w.Body.String(), "want one of old, new, plain") {
		t.Errorf("an unknown arm: status %d, %s", w.Code, w.Body)
	}
	if metrics := send(s, "GET", "/metrics", "", nil).Body.String(); !strings.Contains(metrics, `ringleader_arm_answer_seconds_count{arm="plain",experiment="march"}`) {
		t.Errorf("the metrics lack the arms:\n%s", metrics)
	}
	s.stopLanes()
	noError(t, s.pool.Load().workers[0].answerTogether(tasks))
	for k, one := range tasks {
		got := (<-one.done).response
		if !slices.EqualFunc(got.Items, want[k].Items, func(a, b Recommendation) bool { return a.Item == b.Item && math.Abs(a.Score-b.Score) < 1e-5 }) {
			t.Errorf("together, request %d gets %+v, want %+v", k, got.Items, want[k].Items)
		}
	}
}

func TestIgnoredFeatures(t *testing.T) {
	s := serveArms(t, openFolder(t, importPages(t, 9)), nil)
	for _, c := range []struct {
		arm, features string
		want          []string // nil: an error
	}{
		{"old", `"price": 1, "device": null, "Stock": [3]`, []string{"stock"}},
		{"plain", `"price": 1`, []string{"price"}},
		{"old", `"prize": 1, "device": "tv"`, nil},
		{"plain", `"price": "n/a", "device": "tv"`, nil},
		{"plain", `"prize": 1, "device": "tv"`, nil},
	} {
		w := send(s, "POST", "/v1/recommend", fmt.Sprintf(`{"user": "c1", "candidates": ["i1"], "arm": %q, "features": {%s}}`, c.arm, c.features), nil)
		var got Response
		noError(t, json.Unmarshal(w.Body.Bytes(), &got))
		if (w.Code == http.StatusOK) != (c.want != nil) || !slices.Equal(got.IgnoredFeatures, c.want) {
			t.Errorf("%+v: status %d, %s", c, w.Code, w.Body)
		}
	}
}

// TestTrainingReadsWhatWasServed sends drawn features over HTTP and gRPC, and adds the log to the
// data set. That has the values of the requests, and its evaluation agrees with a server.
func TestTrainingReadsWhatWasServed(t *testing.T) {
	slowtest.Mark(t)
	dir, logDir := importPages(t, 9), t.TempDir()
	store, err := file.Open(logDir)
	noError(t, err)
	defer store.Close()
	s := serveArms(t, openFolder(t, dir), func(o *Options) {
		o.Served, err = served.NewWriter(t.Context(), store, o.Log)
		noError(t, err)
	})
	connection, random := dialServer(t, s), rand.New(rand.NewPCG(5, 6))
	const startMS = pagelog.StartMS + 9*dayMS
	want := map[string]string{}
	for k := range int64(40) {
		r := Request{User: fmt.Sprint("c", k%20), TimeMS: startMS + 1000 + k, Count: 3, Arm: "old"}
		prices, stocks := []float64{}, []float64{}
		for _, item := range random.Perm(30)[:6] {
			r.Candidates = append(r.Candidates, fmt.Sprint("i", item))
			prices, stocks = append(prices, 50*random.Float64()), append(stocks, float64(item))
		}
		device := []string{"ios", "3", "tv"}[k%3]
		var items []Recommendation
		if k%2 == 0 {
			r.Features = encodeFeatures(t, map[string]any{"price": prices, "stock": stocks, "device": []any{"ios", 3, "tv"}[k%3]})
			answer := mustRecommend(t, s, r)
			items = answer.Items
			body := fmt.Sprintf(`{"user": %q, "request": %q, "actions": [{"item": %q, "time_ms": %d}]}`, r.User, answer.Request, items[1].Item, startMS+60_000)
			if w := send(s, "POST", "/v1/actions", body, nil); w.Code != http.StatusOK {
				t.Fatalf("status %d, %s", w.Code, w.Body)
			}
			// A recent action would move the time of the user's next request.
			noError(t, s.actions.Forget(t.Context(), [][32]byte{s.catalogue.hashUser(r.User)}))
		} else {
			list := func(values []float64) *servingpb.Feature {
				return &servingpb.Feature{Value: &servingpb.Feature_Numbers{Numbers: &servingpb.NumberList{Values: values}}}
			}
			answer, err := servingpb.NewRecommendServiceClient(connection).Recommend(t.Context(), &servingpb.RecommendRequest{
				User: r.User, TimeMs: r.TimeMS, Count: 3, Arm: "old", Candidates: &servingpb.ItemList{Items: r.Candidates},
				Features: map[string]*servingpb.Feature{"price": list(prices), "stock": list(stocks), "device": {Value: &servingpb.Feature_Text{Text: device}}},
			})
			noError(t, err)
			for _, item := range answer.Items {
				items = append(items, Recommendation{Item: item.Item})
			}
		}
		for place, item := range items {
			at, key := slices.Index(r.Candidates, item.Item), fmt.Sprint(r.User, r.TimeMS, item.Item)
			want[key] = fmt.Sprintln(float32(prices[at]), stocks[at], place+1, device, k%2 == 0 && place == 1)
		}
	}
	if w := send(s, "POST", "/v1/recommend", `{"user": "c1", "candidates": ["i1"]}`, nil); w.Code != 400 || !strings.Contains(w.Body.String(), "count is missing") {
		t.Errorf("candidates without a count: status %d, %s", w.Code, w.Body)
	}
	if w := send(s, "GET", "/", "", nil); w.Code != http.StatusOK {
		t.Errorf("the page has the status %d", w.Code)
	}
	if noError(t, s.Served.Close()); s.Served.CountRows().Written != 3*40+20 {
		t.Errorf("%+v; want only the items of the clients' answers, and their actions", s.Served.CountRows())
	}

	o := importer.AddOptions{Served: &join.Log{Store: store, Dir: logDir}, Windows: []served.Window{{Label: "click", MS: 120_000}}, Until: pagelog.Date(9)}
	o.Numbers, o.RankCut = []string{"stock"}, pagelog.Date(9)
	next := openFolder(t, addToFolder(t, dir, o))
	if got := listServedRows(t, next); !maps.Equal(got, want) {
		t.Errorf("the data set has %v, want %v", got, want)
	}
	trained := *s.Rankers[0]
	trained.Trained = &dataset.RankerInputs{Encoding: s.pool.Load().rankers[0].Packer.Encoding()}
	again := serveData(t, next, func(o *Options) { o.Rankers = []*Model{&trained} })
	for _, row := range evaluateRanker(t, next, &trained, s.Device, ranking.Nightly) {
		key := fmt.Sprint(row.user, row.timeMS, row.item)
		var price, stock, place float64
		var device string
		_, err := fmt.Sscan(want[key], &price, &stock, &place, &device)
		noError(t, err)
		r := Request{User: row.user, TimeMS: row.timeMS, Candidates: []string{row.item}, Features: encodeFeatures(t, map[string]any{"price": price, "device": device})}
		again.catalogue.asOfMS = startMS - 1
		if got := mustRecommend(t, again, r).Items[0].Score; math.Abs(got-row.labels[0]) > 1e-5 {
			t.Errorf("%s: the server has %g, and the evaluation %g", key, got, row.labels[0])
		}
	}
}

func listServedRows(t *testing.T, d *dataset.Dataset) map[string]string {
	log, err := impressions.Open(t.Context(), d)
	noError(t, err)
	defer func() { noError(t, log.Close()) }()
	numbers, _ := log.Ranking().ListColumns()
	rows := map[string]string{}
	for _, users := range log.SampleUsers(math.MaxInt, true) {
		g, err := log.LoadRequests(t.Context(), users, log.Ranking().CutMS, log.Ranking().UntilMS)
		noError(t, err)
		for _, r := range g.Requests {
			for i, item := range r.AppendItems(nil) {
				number := func(name string) float32 { return r.Number(i, dataset.FindColumn(numbers, name)) }
				id, _, _ := log.Data().Item(int(item))
				if fmt.Sprint("i", number("weight")) != id {
					t.Errorf("%s has the weight %g, want the catalogue's", id, number("weight"))
				}
				key := fmt.Sprint(log.Data().User(int(r.User)).ID, r.TimeMS(), id)
				rows[key] = fmt.Sprintln(number("price"), number("stock"), number("position"), r.Category(i, 0), r.Labels()[i] == 1)
			}
		}
	}
	return rows
}

// TestLoggedFailuresAndSurfaces also serves a ranker that has seen no label.
func TestLoggedFailuresAndSurfaces(t *testing.T) {
	d := openFolder(t, importPages(t, 9))
	s := serveArms(t, d, func(o *Options) {
		var err error
		o.Served, err = served.NewWriter(t.Context(), mem.New(), o.Log)
		noError(t, err)
	})
	defer func() { noError(t, s.Served.Close()) }()
	request := Request{User: "c1", Surface: "cart"}
	for s.Experiment.Assign(request.User) == 2 {
		request.User += "1"
	}
	request.Actions = []Action{}
	gone, leave := context.WithCancel(t.Context())
	leave()
	if _, err := s.recommend(gone, &request); err == nil {
		t.Fatal("a client that has left gets an answer")
	}
	for _, want := range []int64{1, 0} {
		answer, err := s.recommend(t.Context(), &request)
		noError(t, err)
		if p := answer.page; p.FailedRequests != want || p.Surface != "cart" || !slices.Contains(answer.DefaultFeatures, "surface") {
			t.Errorf("the page is %+v, with the defaults %q; want %d failed requests", p, answer.DefaultFeatures, want)
		}
	}

	d.ForRanker().Meta().Ranking.Archive.WindowsMS = []int64{dayMS}
	blind, e := *s.Rankers[0], *s.pool.Load().rankers[0].Packer.Encoding()
	e.LabelRates = []float64{0}
	blind.Trained = &dataset.RankerInputs{Encoding: &e}
	_, err := s.startPool(t.Context(), s.catalogue, models{rankers: []*Model{nil, &blind, nil}, policies: make([]Policy, 3), experiment: s.Experiment})
	if err == nil || !strings.Contains(err.Error(), "arm new: the ranker sorts by the label click, which none") {
		t.Errorf("a ranker without labels: %v", err)
	}
}

func TestPageChoices(t *testing.T) {
	s := serveArms(t, openFolder(t, importPages(t, 9)), nil)
	for address, wanted := range map[string][]string{
		"/?user=nobody&arm=new":      {`href="/?arm=new&amp;visitor=1">Show what a new visitor gets`},
		"/?visitor=1&arm=new":        {"What the new visitor did", "What the arm new recommends", `name="feature.price" value=""`, `<span class="soft id">i`},
		"/?arm=old&feature.price=7":  {`name="feature.price" value="7"`, "feature.price=7"},
		"/?arm=old&feature.price=ab": {"features.price has the value", `name="feature.price" value="ab"`},
	} {
		page := send(s, "GET", address, "", nil).Body.String()
		for _, want := range wanted {
			if !strings.Contains(page, want) {
				t.Errorf("%s lacks %q:\n%s", address, want, page)
			}
		}
	}
	for x, want := range map[float64]string{0: "0", .5: "50", .0996: "10", .0432: "4.3", .0004: "0.040", -.25: "-25"} {
		if got := formatPercent(x); got != want {
			t.Errorf("%g is %s %%, want %s", x, got, want)
		}
	}
}
