//go:build !lean

package server

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/proto/servingpb"
	"github.com/ringleader-dev/ringleader/recommender/ranker/live"
)

// loggedRow is a row of the table of pages.
type loggedRow struct {
	Request     string  `parquet:"request,optional"`
	Item        string  `parquet:"item,optional"`
	Position    int32   `parquet:"position"`
	Score       float64 `parquet:"score,optional"`
	PlacedBy    string  `parquet:"placed_by,optional"`
	Probability float64 `parquet:"probability,optional"`
}

// openLog returns a writer, and a function that closes it and returns the pages by their ids.
func openLog(t *testing.T, o *Options) (read func() map[string][]loggedRow) {
	dir := t.TempDir()
	store, err := file.Open(dir)
	noError(t, err)
	o.Served, err = served.NewWriter(t.Context(), store, o.Log)
	noError(t, err)
	return func() map[string][]loggedRow {
		noError(t, o.Served.Close())
		store.Close()
		paths, err := filepath.Glob(dir + "/pages/*/*.parquet")
		noError(t, err)
		pages := map[string][]loggedRow{}
		for _, path := range paths {
			rows, err := parquet.ReadFile[loggedRow](path)
			noError(t, err)
			for _, row := range rows {
				pages[row.Request] = append(pages[row.Request], row)
			}
		}
		return pages
	}
}

func listItemIDs(items []Recommendation) (ids []string) {
	for _, item := range items {
		ids = append(ids, item.Item)
	}
	return ids
}

// drawRequest draws filters, pins and a limit. Some of its items are unknown.
func drawRequest(t *testing.T, random *rand.Rand) Request {
	drawItems := func(count int) (ids []string) {
		for _, i := range random.Perm(64)[:count] {
			ids = append(ids, fmt.Sprint("i", i))
		}
		return ids
	}
	r := Request{User: fmt.Sprint("c", random.IntN(24)), Actions: []Action{}, Count: 1 + random.IntN(8), SkipSeen: random.IntN(3) == 0}
	r.Request, r.Arm = fmt.Sprint(random.Int64()), []string{"old", "new", "plain"}[random.IntN(3)]
	if random.IntN(6) == 0 {
		r.User = "visitor"
	}
	r.Blocked = drawItems(random.IntN(8))
	categories := []string{"interest", "Brand"}
	switch random.IntN(5) {
	case 0:
		r.Allowed = drawItems(1 + random.IntN(60))
	case 1:
		r.Interests = []string{"kind1", "kind2"}
	case 2:
		r.Candidates = drawItems(1 + random.IntN(40))
		var sellers []any
		for _, id := range r.Candidates {
			sellers = append(sellers, map[string]any{"0": "ann", "1": 7, "": nil}[findCategory("seller", id)])
		}
		r.Features = encodeFeatures(t, map[string]any{"seller": sellers, "price": 1, "device": "tv"})
		categories = append(categories, "seller")
	}
	if random.IntN(4) > 0 {
		r.Limit = &Limit{Category: categories[random.IntN(len(categories))], Items: 1 + random.IntN(3)}
	}
	places := random.Perm(r.Count)
	for k, id := range drawItems(min(random.IntN(4), r.Count)) {
		r.Pins = append(r.Pins, Pin{id, places[k] + 1})
	}
	return r
}

// findCategory follows pagelog.FormatItems. A third of the items have no seller.
func findCategory(name, id string) string {
	i, _ := strconv.Atoi(id[1:])
	switch {
	case name == "seller":
		return []string{"0", "1", ""}[i%3]
	case name == "Brand":
		return fmt.Sprint(i % 2)
	}
	return fmt.Sprint(i % 4)
}

// referencePage is a page that grows by the rules of a request.
type referencePage struct {
	limit   *Limit
	isKnown func(id string) bool
	items   []string
}

func (p *referencePage) findValue(id string) string {
	if p.limit == nil || p.limit.Category != "seller" && !p.isKnown(id) {
		return ""
	}
	return findCategory(p.limit.Category, id)
}

func (p *referencePage) canTake(id string) bool {
	same := 0
	for _, other := range p.items {
		if p.findValue(id) == p.findValue(other) {
			same++
		}
	}
	return !slices.Contains(p.items, id) && (p.findValue(id) == "" || same < p.limit.Items)
}

// TestRules compares drawn requests with a plain reference, which starts from the whole ranking of
// a server without rules. The log must have exactly the answers.
func TestRules(t *testing.T) {
	slowtest.Mark(t)
	const share = .2
	d, blocked := openFolder(t, importPages(t, 9)), filepath.Join(t.TempDir(), "blocked")
	noError(t, os.WriteFile(blocked, []byte("i3\ni45\ni61\n"), 0o600))
	plain := serveArms(t, d, func(o *Options) { o.BlockedItems = blocked })
	var readLog func() map[string][]loggedRow
	s := serveArms(t, d, func(o *Options) {
		o.BlockedItems, o.Policies = blocked, []Policy{{}, {Explore: share}, {Explore: share}}
		readLog = openLog(t, o)
	})
	shown := func(id string) float64 {
		if item, found := s.catalogue.findItem(id); found {
			return s.catalogue.exposure.shown[item]
		}
		return 0
	}
	impressions := pagelog.FormatImpressions(pagelog.SelectDays(pageRows, 0, 9))
	for _, id := range s.catalogue.ids {
		// The counts end at the last full hour.
		if all := float64(strings.Count(impressions, ","+id+",")); shown(id) > all || shown(id) < all-5 {
			t.Errorf("%s was shown %g times, want about %g", id, shown(id), all)
		}
	}
	random, want := rand.New(rand.NewPCG(1, 2)), map[string][]loggedRow{}
	seen := map[string]int{}
	for range 1500 {
		r := drawRequest(t, random)
		whole := r
		whole.Count, whole.Pins, whole.Limit = MaxCount, nil, nil
		ranking := mustRecommend(t, plain, whole).Items
		allowed := listItemIDs(ranking)
		page := referencePage{limit: r.Limit, isKnown: s.catalogue.hasItem}
		var dropped []string
		isContradictory := false
		isOpen := r.Allowed == nil && r.Candidates == nil && r.Interests == nil
		for _, pin := range r.Pins {
			if isOpen { // retrieval never finds the items that only the ranker knows
				whole.Allowed = []string{pin.Item}
				ranking = append(ranking, mustRecommend(t, plain, whole).Items...)
			}
			if !slices.Contains(listItemIDs(ranking), pin.Item) {
				dropped = append(dropped, pin.Item)
				continue
			}
			isContradictory = isContradictory || !page.canTake(pin.Item)
			page.items = append(page.items, pin.Item)
		}
		body, err := json.Marshal(r)
		noError(t, err)
		if isContradictory {
			if w := send(s, "POST", "/v1/recommend", string(body), nil); w.Code != 400 || !strings.Contains(w.Body.String(), "limit.items") {
				t.Fatalf("%s: status %d, %s", body, w.Code, w.Body)
			}
			seen["contradiction"]++
			continue
		}
		answer := mustRecommend(t, s, r)
		got, pins := answer.Items, len(page.items)
		explore := map[bool]float64{true: share}[r.Arm != "old"]
		var ranked []string
		for place, item := range got {
			row := loggedRow{r.Request, item.Item, int32(place + 1), item.Score, item.PlacedBy, 1 - explore}
			switch seen[item.PlacedBy]++; item.PlacedBy {
			case served.ByPin:
				row.Probability = 1
				pins--
				wanted := r.Pins[slices.IndexFunc(r.Pins, func(p Pin) bool { return p.Item == item.Item })].Place
				isAtEnd := !slices.ContainsFunc(got[place:], func(r Recommendation) bool { return r.PlacedBy == "" })
				if place+1 != wanted && !(place+1 < wanted && isAtEnd && len(got) < r.Count) {
					t.Fatalf("%s: %+v is at place %d", body, item, place+1)
				}
			case served.ByExploration:
				open := slices.DeleteFunc(slices.Clone(allowed), func(id string) bool { return !page.canTake(id) })
				slices.SortFunc(open, func(a, b string) int { return int(shown(a) - shown(b)) })
				all := len(allowed)
				if isOpen {
					all = d.Meta().Items
				}
				most := shown(open[min((all+9)/10, len(open))-1])
				open = slices.DeleteFunc(open, func(id string) bool { return shown(id) > most })
				if row.Probability = explore / float64(len(open)); !slices.Contains(open, item.Item) {
					t.Fatalf("%s explores %s, want one of %v", body, item.Item, open)
				}
				page.items = append(page.items, item.Item)
			default:
				ranked = append(ranked, item.Item)
			}
			if explore > 0 && item.PlacedBy != served.ByPin && len(got) == r.Count {
				seen["open"]++
				seen["open "+item.PlacedBy]++
			}
			if at := slices.Index(listItemIDs(ranking), item.Item); at < 0 || math.Abs(item.Score-ranking[at].Score) > 1e-4 {
				t.Fatalf("%s has %+v, and the whole ranking is %+v", body, item, ranking)
			}
			want[r.Request] = append(want[r.Request], row)
		}
		reserved := len(page.items)
		for _, id := range allowed {
			if len(page.items) < r.Count && page.canTake(id) {
				page.items = append(page.items, id)
			}
		}
		if pins != 0 || !slices.Equal(ranked, page.items[reserved:]) || !slices.Equal(answer.DroppedPins, dropped) {
			t.Fatalf("%s gets %+v, want the items %v without %v", body, answer, page.items, dropped)
		}
		again, err := s.answerRequest(t.Context(), &r)
		if noError(t, err); !slices.Equal(listItemIDs(again.Items), listItemIDs(got)) {
			t.Fatalf("%s gets %+v, and then %+v", body, got, again.Items)
		}
	}
	explored := float64(seen["open exploration"]) / float64(seen["open"])
	if t.Log(seen); math.Abs(explored-share) > .025 || seen["contradiction"] == 0 || seen[served.ByPin] < 100 {
		t.Errorf("the draws have %v, with %g of the places explored", seen, explored)
	}
	if got := readLog(); !reflect.DeepEqual(got, want) {
		t.Errorf("the log differs from the answers: it has %d of %d pages", len(got), len(want))
	}
}

func TestBadRules(t *testing.T) {
	s := serveArms(t, openFolder(t, importPages(t, 9)), nil)
	for fields, want := range map[string]string{
		`"pins": [{"item": "i1", "place": 11}]`:                            "pins[0].place is 11: want 1 to 10",
		`"pins": [{"item": "i1"}]`:                                         "pins[0].place is 0",
		`"pins": [{"place": 1}]`:                                           "pins[0].item is missing",
		`"pins": [{"item": "i1", "place": 1}, {"item": "i2", "place": 1}]`: "pins[1].place is 1",
		`"pins": [{"item": "i1", "place": 1}, {"item": "i1", "place": 2}]`: "pins[1].item is",
		`"limit": {"category": "colour", "items": 1}`:                      "limit.category is",
		`"limit": {"category": "brand"}`:                                   "limit.items is 0",
		`"actions": [{"item": "i1", "value": 1e300}]`:                      "actions[0]: value is 1e+300",
		`"actions": [{"item": "i1", "value": 1e999}]`:                      "actions[0].value",
	} {
		if w := send(s, "POST", "/v1/recommend", `{"user": "c1", `+fields+"}", nil); w.Code != 400 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: status %d, %s; want %s", fields, w.Code, w.Body, want)
		}
	}
	connection := dialServer(t, s)
	_, err := servingpb.NewActionServiceClient(connection).AddActions(t.Context(),
		&servingpb.AddActionsRequest{User: "c1", Actions: []*servingpb.Action{{Item: "i1", Value: math.NaN()}}})
	if err == nil || !strings.Contains(err.Error(), "actions[0]: value is NaN") {
		t.Errorf("a value that is no number: %v", err)
	}
	answer, err := servingpb.NewRecommendServiceClient(connection).Recommend(t.Context(), &servingpb.RecommendRequest{
		User: "c1", Pins: []*servingpb.Pin{{Item: "i5", Place: 2}, {Item: "gone", Place: 1}}, Limit: &servingpb.Limit{Category: "interest", Items: 1},
	})
	noError(t, err)
	if len(answer.Items) != 4 || answer.Items[1].Item != "i5" || answer.Items[1].PlacedBy != served.ByPin || !slices.Equal(answer.DroppedPins, []string{"gone"}) {
		t.Errorf("a call with rules gets %v", answer)
	}
}

func TestRankByMoney(t *testing.T) {
	var readLog func() map[string][]loggedRow
	s := serveArms(t, openFolder(t, importPages(t, 9)), func(o *Options) {
		money, err := live.ParseRankBy("click=2,click*Margin=0.5,click*weight=-0.01", []string{"click"})
		noError(t, err)
		o.Policies, readLog = []Policy{{}, {RankBy: money}, {}}, openLog(t, o)
	})
	defer readLog()
	r := Request{User: "c1", Actions: []Action{}, Count: 3, Candidates: []string{"i1", "i2", "i3"}}
	for s.Experiment.Assign(r.User) != 1 {
		r.User += "1"
	}
	r.Features = encodeFeatures(t, map[string]any{"margin": []any{1, nil, 30}})
	if _, err := s.recommend(t.Context(), &r); err == nil || !strings.Contains(err.Error(), `features.margin has no number for the item "i2"`) {
		t.Errorf("a missing number: %v", err)
	}
	r.Features = encodeFeatures(t, map[string]any{"margin": []any{1, 900, 30}})
	answer, err := s.recommend(t.Context(), &r)
	noError(t, err)
	if !slices.Equal(listItemIDs(answer.Items), []string{"i2", "i3", "i1"}) || answer.page.FailedRequests != 1 || answer.IgnoredFeatures != nil {
		t.Errorf("%+v, with the page %+v", answer, answer.page)
	}
	for k, factor := range []float64{2 + 450 - .02, 2 + 15 - .03, 2 + .5 - .01} {
		if item := answer.Items[k]; math.Abs(item.Score-factor*item.Labels[0].Probability) > 1e-9 {
			t.Errorf("%+v, want %g times the probability", item, factor)
		}
	}
}

func TestWithoutModel(t *testing.T) {
	var readLog func() map[string][]loggedRow
	s := newTestServer(t, func(o *Options) { o.Model, readLog = nil, openLog(t, o) })
	r := Request{User: "user000001", Request: "r", Count: 3, Candidates: []string{"item00009", "unknown", "item00002", "item00001", "item00005"}, Blocked: []string{"item00002"}}
	got, want := listItemIDs(mustRecommend(t, s, r).Items), []string{"item00009", "unknown", "item00001"}
	if logged := readLog()["r"]; !slices.Equal(got, want) || len(logged) != 3 || logged[1] != (loggedRow{"r", "unknown", 2, 0, "", 1}) {
		t.Errorf("the answer has %v, and the log %v; want %v", got, logged, want)
	}
	if w := send(s, "POST", "/v1/recommend", `{"user": "user000001"}`, nil); w.Code != 400 || !strings.Contains(w.Body.String(), "has no model") {
		t.Errorf("without candidates: status %d, %s", w.Code, w.Body)
	}
}

func TestPageShowsPlacesAndTypes(t *testing.T) {
	s := newTestServer(t, func(o *Options) { o.Policies = []Policy{{Explore: 1}} })
	types := s.Data.Meta().Types
	page := send(s, "GET", fmt.Sprintf("/?visitor=1&pins=item00007=2,gone=3&add=item00001&as=%s&add=item00002&action=%s", types[0], types[1]), "", nil).Body.String()
	for want, times := range map[string]int{
		">pinned<": 1, ">explored<": 9, "The pinned item gone is": 1, "<small>" + types[0] + "</small>": 1, "<small>" + types[1] + "</small>": 1,
		fmt.Sprintf("as=%s&amp;as=%s&amp;as=%[2]s&amp;", types[0], types[1]): 10,
	} {
		if got := strings.Count(page, want); got != times {
			t.Errorf("the page has %q %d times, want %d:\n%s", want, got, times, page)
		}
	}
}
