//go:build !lean

package server

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/proto/servingpb"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

var pageRows = pagelog.Draw(1, 30)

// importPages imports the first days of pageRows. A ranker trains on days 3 to 7.
func importPages(t *testing.T, days int) string {
	t.Helper()
	rows := pagelog.SelectDays(pageRows, 0, days)
	o := importer.Options{
		Sources: []string{pagelog.Write(t, "log.csv", pagelog.FormatActions(rows))}, Out: t.TempDir(),
		Items: pagelog.Write(t, "items.csv", pagelog.FormatItems()), ItemText: []string{"title"}, Interest: "kind",
		Requests: pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(rows)), Labels: []string{"click"},
		Numbers: []string{"price", "weight"}, Categories: []string{"device", "brand"},
		Cut: pagelog.Date(3), RankCut: pagelog.Date(8), RankUntil: pagelog.Date(days), Threads: 1,
	}
	_, err := importer.Import(t.Context(), o)
	noError(t, err)
	return o.Out
}

// addLastDays gives the import of nine days a copy of a model, and then the remaining days.
func addLastDays(t *testing.T, imported string) string {
	t.Helper()
	d, dir := openFolder(t, imported), t.TempDir()
	m := newUntrainedModel(t, d)
	inputs, err := d.Inputs(t.Context(), m.Job)
	noError(t, err)
	dev, err := cpu.Open(cpu.Options{})
	noError(t, err)
	defer func() { noError(t, dev.Close()) }()
	source := impressions.Continue(d)
	source.OpenEmbedder = model.OpenCopiesOn(func() (device.Device, error) { return dev, nil })
	source.Added = &impressions.Representation{Name: "former"}
	source.Added.Model, err = model.EncodeCopy(m.Job, m.Params, inputs)
	noError(t, err)
	_, err = impressions.Rewrite(t.Context(), dir, t.TempDir(), source)
	noError(t, err)
	rows := pagelog.SelectDays(pageRows, 9, pagelog.Days)
	return addToFolder(t, dir, importer.AddOptions{
		Options: importer.Options{
			Sources:  []string{pagelog.Write(t, "log.csv", pagelog.FormatActions(rows))},
			Requests: pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(rows)), RankCut: pagelog.Date(8),
		},
		OpenEmbedder: source.OpenEmbedder,
	})
}

// servePages serves an untrained ranker that reads some user vectors, with or without a retriever.
func servePages(t *testing.T, dir, user string, retrieves bool) *server {
	t.Helper()
	d := openFolder(t, dir)
	return serveData(t, d, func(o *Options) {
		what := newUntrainedRanker(t, d).Job
		what.Ranker.User = user
		m, err := model.NewTrainable(what, d.Meta())
		noError(t, err)
		o.Rankers = []*Model{initialModel(t, m, what)}
		if !retrieves {
			o.Model = nil
		}
	})
}

func encodeFeatures(t *testing.T, features map[string]any) map[string]served.Feature {
	t.Helper()
	text, err := json.Marshal(features)
	noError(t, err)
	var encoded map[string]served.Feature
	noError(t, json.Unmarshal(text, &encoded))
	return encoded
}

func postRequest(t *testing.T, web *httptest.Server, r Request) (answer Response) {
	t.Helper()
	body, err := json.Marshal(r)
	noError(t, err)
	response, err := web.Client().Post(web.URL+"/v1/recommend", "application/json", bytes.NewReader(body))
	noError(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s", body, response.Status)
	}
	noError(t, json.NewDecoder(response.Body).Decode(&answer))
	return answer
}

// The requests are made from the rows of the shop's files, so a client needs nothing of the data
// set to get the probabilities of the evaluation. They include visitors, items that nobody has
// chosen, missing prices and rare devices.
func TestEveryEvaluatedPageGetsItsProbabilities(t *testing.T) {
	imported := importPages(t, 9)
	for _, c := range []struct {
		name, dir, user string
		retrieves       bool
	}{
		{"an import", imported, "pinnersage", true},
		{"later days", addLastDays(t, imported), "former", false},
	} {
		s := servePages(t, c.dir, c.user, c.retrieves)
		rows := evaluateRanker(t, s.Data, s.Rankers[0], s.Device, ranking.Hourly)
		if compared, _ := comparePages(t, s, rows, nil); compared != len(rows) {
			t.Errorf("%s: the server has ranked %d of %d impressions", c.name, compared, len(rows))
		}
	}
}

// comparePages sends the evaluated pages of pageRows to a server, each with the actions that its
// data lacks. It counts the compared impressions, and the unknown items among them.
func comparePages(t *testing.T, s *server, rows []evaluatedRow, lacking []pagelog.Row) (compared, unknown int) {
	t.Helper()
	want := map[string]float64{}
	for _, row := range rows {
		want[fmt.Sprint(row.user, row.timeMS, row.item)] = row.labels[0]
	}
	web := httptest.NewServer(s.newHandler())
	defer web.Close()
	for page := range slices.Chunk(pageRows, pagelog.PageSize) {
		if want[fmt.Sprint(page[0].User, page[0].TimeMS, page[0].Item)] == 0 {
			continue
		}
		request := Request{User: page[0].User, TimeMS: page[0].TimeMS, Actions: []Action{}}
		for _, row := range lacking {
			if row.Click && row.User == request.User && row.TimeMS < request.TimeMS {
				request.Actions = append(request.Actions, Action{Item: row.Item, TimeMS: row.TimeMS + 20_000})
			}
		}
		var prices []json.RawMessage
		for _, row := range page {
			request.Candidates = append(request.Candidates, row.Item)
			prices = append(prices, json.RawMessage(cmp.Or(row.Price, "null")))
		}
		request.Features = encodeFeatures(t, map[string]any{"Price": prices, "device": page[0].Device})
		answer := postRequest(t, web, request)
		unknown += len(answer.Unknown)
		for _, item := range answer.Items {
			compared++
			if p := want[fmt.Sprint(page[0].User, page[0].TimeMS, item.Item)]; math.Abs(item.Score-p) > 1e-5 {
				t.Fatalf("%+v: %s gets %v; the evaluation has %v", page[0], item.Item, item.Score, p)
			}
		}
	}
	return compared, unknown
}

// The server has last night's data set, which has never heard of today's items. The evaluation has
// today's, and must hide all that the server lacks.
func TestAServerWithLastNightsDataGivesTheNightlyProbabilities(t *testing.T) {
	const today = 9
	addDay := func(dir string, rows []pagelog.Row) string {
		return addToFolder(t, dir, importer.AddOptions{Options: importer.Options{
			Sources:  []string{pagelog.Write(t, "log.csv", pagelog.FormatActions(rows))},
			Requests: pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(rows)), RankCut: pagelog.Date(8),
		}})
	}
	// The shop is open until midnight.
	closing := pagelog.Row{User: "c1", Item: "i1", Page: "late", Click: true, TimeMS: pagelog.StartMS + today*pagelog.DayMS - 60_000}
	night := addDay(importPages(t, today), []pagelog.Row{closing})
	s := servePages(t, night, "pinnersage", false)
	trained := *s.Rankers[0]
	trained.Trained = &dataset.RankerInputs{Encoding: s.pool.Load().rankers[0].Packer.Encoding()}

	lacking := pagelog.SelectDays(pageRows, today, today+1)
	rows := evaluateRanker(t, openFolder(t, addDay(night, lacking)), &trained, s.Device, ranking.Nightly)
	rows = slices.DeleteFunc(rows, func(r evaluatedRow) bool { return r.timeMS <= closing.TimeMS })
	if compared, unknown := comparePages(t, s, rows, lacking); compared != len(lacking) || unknown == 0 {
		t.Errorf("the server has ranked %d of %d impressions, with %d unknown items", compared, len(lacking), unknown)
	}
}

func TestUnknownCandidates(t *testing.T) {
	dir := addToFolder(t, importPages(t, 9), importer.AddOptions{RetireItems: writeText(t, "recalled")})
	for _, retrieves := range []bool{true, false} {
		s := servePages(t, dir, "pinnersage", retrieves)
		request := Request{
			User: "c1", Candidates: []string{"cheap", "recalled", "dear", "blocked", "seen", "cheap"}, Blocked: []string{"blocked"},
			Actions: []Action{{Item: "seen"}}, SkipSeen: true, Explain: true,
			Features: encodeFeatures(t, map[string]any{"price": []int{1, 1, 40, 1, 1, 40}}),
		}
		answer := mustRecommend(t, s, request)
		if ids := slices.Sorted(slices.Values(answer.itemIDs())); !slices.Equal(ids, []string{"cheap", "dear"}) ||
			answer.Items[0].Score == answer.Items[1].Score || !slices.Contains(answer.Unknown, "dear") {
			t.Errorf("with a retriever %t: %+v; want two items with the scores of their prices", retrieves, answer)
		}
	}
}

func TestOmittedFeatures(t *testing.T) {
	s := servePages(t, importPages(t, 9), "pinnersage", true)
	e := s.Data.Meta().Ranking.Features
	rank := func(features map[string]any) Response {
		return mustRecommend(t, s, Request{User: "c1", Candidates: []string{"i3", "unknown", "i44", "i3"}, Blocked: []string{"unknown"}, Features: encodeFeatures(t, features)})
	}
	omitted := rank(nil)
	usual := map[string]any{"price": e.Numbers[0].Median, "device": "ios", "weight": []int{3, 0, 44, 9}, "brand": []string{"brand1", "", "brand0", "brand0"}}
	if sent := rank(usual); !reflect.DeepEqual(sent.Items, omitted.Items) || len(sent.Items) != 2 || sent.DefaultFeatures != nil {
		t.Errorf("with the usual values and those of the catalogue: %+v; without them: %+v", sent, omitted)
	}
	if !slices.Equal(omitted.DefaultFeatures, []string{"price", "device"}) {
		t.Errorf("the answer names %q; want the features that the catalogue lacks", omitted.DefaultFeatures)
	}
	// No training impression has another brand. New items lack their weight.
	if got := rank(map[string]any{"price": nil, "device": "tv", "weight": nil, "brand": "new"}).DefaultFeatures; !slices.Equal(got, []string{"brand"}) {
		t.Errorf("the answer names %q; want the features whose values never occurred", got)
	}
	asNumber, asText := rank(map[string]any{"device": json.RawMessage("3.0")}), rank(map[string]any{"device": "3"})
	if !reflect.DeepEqual(asNumber.Items, asText.Items) || reflect.DeepEqual(asText.Items, omitted.Items) {
		t.Errorf("the device 3.0 gives %+v, and \"3\" gives %+v; want the same, unlike ios", asNumber.Items, asText.Items)
	}

	call, err := servingpb.NewRecommendServiceClient(dialServer(t, s)).Recommend(t.Context(), &servingpb.RecommendRequest{
		User: "c1", Candidates: &servingpb.ItemList{Items: []string{"i3", "i44"}},
		Features: map[string]*servingpb.Feature{
			"price": {Value: &servingpb.Feature_Numbers{Numbers: &servingpb.NumberList{Values: []float64{2.5, math.NaN()}}}},
			"brand": {Value: &servingpb.Feature_Texts{Texts: &servingpb.TextList{Values: []string{"brand0", "brand1"}}}},
		},
	})
	noError(t, err)
	same := rank(map[string]any{"price": []any{2.5, 0, nil, 0}, "brand": []string{"brand0", "", "brand1", ""}})
	if call.Items[0].Score != same.Items[0].Score || call.Items[1].Score != same.Items[1].Score || !slices.Equal(call.DefaultFeatures, []string{"device"}) {
		t.Errorf("over gRPC: %v; over HTTP: %+v", call, same)
	}

	for body, want := range map[string]string{
		`"candidates": ["i1"], "features": {"cost": 1}`:              `features has \"cost\", which no ranker reads, and lacks price, device`,
		`"candidates": ["i1"], "features": {"price": [1, 2]}`:        "features.price has 2 values: want one for each of the 1 candidates",
		`"features": {"price": [1]}`:                                 "features.price is a list",
		`"candidates": ["i1"], "features": {"price": "9.9"}`:         "features.price has the value",
		`"candidates": ["i1"], "features": {"price": [1e39]}`:        "features.price has the value 1e+39",
		`"candidates": ["i1"], "features": {"device": {"a": 1}}`:     "features.device has the value",
		`"candidates": ["i1"], "features": {"price": 1, "PRICE": 2}`: "twice",
	} {
		if w := send(s, "POST", "/v1/recommend", `{"user": "c1", `+body+"}", nil); w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: status %d, %s; want 400 and %s", body, w.Code, w.Body, want)
		}
	}
}

func TestItemsThatOnlyTheRankerKnows(t *testing.T) {
	dir := addToFolder(t, importPages(t, 9), importer.AddOptions{Options: importer.Options{MinItemUsers: 1000}, RetireItems: writeText(t, "i45")})
	s := servePages(t, dir, "pinnersage", true)
	if item, found := s.catalogue.findItem("i44"); !found || int(item) < s.Data.Meta().Items {
		t.Fatalf("i44 is item %d, %t; want one outside the catalogue", item, found)
	}
	request := Request{User: "c1", Allowed: []string{"i1", "i43", "i44", "i45"}, Blocked: []string{"i43"}, Explain: true}
	before := mustRecommend(t, s, request)
	if ids := slices.Sorted(slices.Values(before.itemIDs())); !slices.Equal(ids, []string{"i1", "i44"}) {
		t.Errorf("the list has %q; want neither the blocked item nor the retired one", ids)
	}
	request.Actions = []Action{{Item: "i44"}}
	if after := mustRecommend(t, s, request); after.Actions != before.Actions+1 || after.Items[0].Score == before.Items[0].Score {
		t.Errorf("an action on such an item changes %+v to %+v", before, after)
	}
	if list := mustRecommend(t, s, Request{Actions: request.Actions, SkipSeen: true}); len(list.Items) != defaultCount || !list.Popular {
		t.Errorf("a visitor with only that action gets %+v; want the popular items", list)
	}
}
