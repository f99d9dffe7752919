//go:build !lean

package importer_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

func changeRows(rows []pagelog.Row, change func(*pagelog.Row)) []pagelog.Row {
	rows = slices.Clone(rows)
	for i := range rows {
		change(&rows[i])
	}
	return rows
}

func priceFromSales(r *pagelog.Row) {
	if !r.Click {
		r.Price = ""
	} else if r.Price == "" {
		r.Price = "3"
	}
}

func TestOnlyAFeatureThatDeterminesALabelGetsAnObjection(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	random := rand.New(rand.NewPCG(5, 6))
	for name, c := range map[string]struct {
		change  func(*pagelog.Row)
		feature string
	}{
		"a price from the sales": {priceFromSales, "Price"},
		"a time that is long after a click": {func(r *pagelog.Row) {
			r.Price = fmt.Sprint(1 + random.IntN(5) + map[bool]int{true: 30}[r.Click])
		}, "Price"},
		"the id of an order": {func(r *pagelog.Row) { r.Device = map[bool]string{true: r.Page + r.Item}[r.Click] }, "device"},
		"a kind of item that always plays": {func(r *pagelog.Row) {
			r.Click = strings.HasSuffix(r.Item, "1")
			r.Device = map[bool]string{true: "video", false: "text"}[r.Click]
		}, ""},
		// The AUC is about 0.96, but only half of the videos are watched.
		"a label that only videos can have": {func(r *pagelog.Row) {
			r.Device = map[bool]string{true: "video", false: "text"}[r.Click || random.IntN(12) == 0]
		}, ""},
	} {
		o := pageOptions(t, changeRows(pageRows, c.change))
		o.RankCut, o.RankUntil = importer.CutAtEnd, ""
		if _, err := importer.Import(t.Context(), o); c.feature != "" {
			expectObjection(t, err, "leaking-feature:"+c.feature)
		} else if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestALeakOnALaterDayIsWaivedOnce(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	rows := pagelog.Draw(1, 60)
	s, leaking := importShop(t, pageOptions(t, pagelog.SelectDays(rows, 0, 10))), changeRows(rows, priceFromSales)
	var o importer.AddOptions
	_, err := s.addPages(t, pagelog.SelectDays(leaking, 10, 11), o)
	expectObjection(t, err, "leaking-feature:Price")
	o.Waivers = objection.OfFlags([]string{"leaking-feature:Price"})
	s = s.mustAddPages(t, pagelog.SelectDays(leaking, 10, 11), o).mustAdd(t, "", importer.AddOptions{})
	s = s.mustAddPages(t, pagelog.SelectDays(leaking, 11, 12), importer.AddOptions{})
	if leaks := s.Meta().Leaks; len(leaks) != 1 || leaks[0].Waiver != "leaking-feature:Price" {
		t.Errorf("the data set has the leaks %q", leaks)
	}
}

// A tracker sends each click as a second row of its impression, without features.
func TestLabelsInRowsOfTheirOwnAreNoLeak(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	rows := pagelog.Draw(1, 60)
	day := pagelog.SelectDays(rows, 10, 11)
	s := importShop(t, pageOptions(t, pagelog.SelectDays(rows, 0, 10)))
	var o importer.AddOptions
	o.Waivers = objection.OfFlags([]string{"vanished-label:click"})
	unlabelled := changeRows(day, func(r *pagelog.Row) { r.Click = false })
	s = s.mustAddPages(t, unlabelled, o)
	clicks := slices.DeleteFunc(changeRows(day, func(r *pagelog.Row) { r.Price, r.Device = "", "" }), func(r pagelog.Row) bool { return !r.Click })
	s.mustAddPages(t, append(clicks, unlabelled...), importer.AddOptions{}).expectNote(t, fmt.Sprint(len(clicks), " of them to add a label"))
}

func TestAFileWithoutALabelGetsAnObjection(t *testing.T) {
	t.Parallel()
	o := pageOptions(t, pageRows)
	o.Requests = t.TempDir()
	writeText(t, filepath.Join(o.Requests, "a.csv"), strings.Replace(pagelog.FormatImpressions(pagelog.SelectDays(pageRows, 0, 5)), "click", "tap", 1))
	writeText(t, filepath.Join(o.Requests, "b.csv"), pagelog.FormatImpressions(pagelog.SelectDays(pageRows, 5, 12)))
	_, err := importer.Import(t.Context(), o)
	expectObjection(t, err, "vanished-label:click")
	o.Waivers = objection.OfFlags([]string{"vanished-label:click"})
	importShop(t, o).expectNote(t, `a.csv has no column "click"`)
}

type draftImpression struct {
	User    string   `parquet:"user"`
	TimeMS  int64    `parquet:"time_ms"`
	Item    string   `parquet:"item"`
	Request string   `parquet:"request"`
	Click   int32    `parquet:"click"`
	Price   *float32 `parquet:"price,optional"`
	Device  string   `parquet:"device"`
}

// writeDraftImpressions does the work of another engine, with the window of a data set.
func writeDraftImpressions(t *testing.T, dir string, rows []pagelog.Row, like *dataset.Ranking) {
	t.Helper()
	var shown []draftImpression
	for _, r := range rows {
		x := draftImpression{User: r.User, TimeMS: r.TimeMS, Item: r.Item, Request: r.Page, Click: map[bool]int32{true: 1}[r.Click], Device: r.Device}
		if r.Price != "" {
			x.Price = new(float32)
			_, err := fmt.Sscan(r.Price, x.Price)
			wantError(t, err, "")
		}
		shown = append(shown, x)
	}
	slices.SortStableFunc(shown, func(a, b draftImpression) int { return dataset.CompareUsers(a.User, b.User) })
	dir = filepath.Join(dir, importer.DraftImpressions)
	wantError(t, os.MkdirAll(filepath.Join(dir, "shown"), 0o777), "")
	wantError(t, parquet.WriteFile(filepath.Join(dir, "shown", "part-0.parquet"), shown[:1001]), "")
	wantError(t, parquet.WriteFile(filepath.Join(dir, "shown", "part-1.parquet"), shown[1001:]), "")
	writeText(t, filepath.Join(dir, "ranking.json"), fmt.Sprintf(`{"labels": ["click"], "cut_ms": %d, "until_ms": %d,
		"numbers": [{"name": "price", "in_impressions": true}], "categories": [{"name": "device", "in_impressions": true}]}`, like.CutMS, like.UntilMS))
}

// writeDraftLate lists the clicks of pageRows on items outside a data set's catalogue.
func writeDraftLate(t *testing.T, s shop) {
	t.Helper()
	type action struct {
		User   string `parquet:"user"`
		TimeMS int64  `parquet:"time_ms"`
		Item   string `parquet:"item"`
		Action string `parquet:"action"`
	}
	var late []action
	for _, r := range pageRows {
		if r.Click && s.vectorOf(r.Item) == nil {
			late = append(late, action{r.User, r.TimeMS + 20_000, r.Item, "action"})
		}
	}
	dir := filepath.Join(s.dir, importer.DraftImpressions, "late")
	wantError(t, os.MkdirAll(dir, 0o777), "")
	wantError(t, parquet.WriteFile(filepath.Join(dir, "part-0.parquet"), late), "")
}

// The judge is the import of the same logs.
func TestCompleteWithImpressions(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	o := pageOptions(t, pageRows)
	o.Items, o.ItemText, o.Interest = "", nil, ""
	o.Numbers, o.Categories = []string{"price"}, []string{"device"}
	want := imported(t, o).Meta()
	o.Requests, o.Labels, o.Numbers, o.Categories, o.RankCut, o.RankUntil = "", nil, nil, nil, "", ""
	o.Out += "-draft"
	draft := importShop(t, o)
	plain := draft.Meta()
	writeDraftLate(t, draft)
	text, err := json.Marshal(dataset.Meta{Name: "draft", CutMS: plain.CutMS, EvalDays: plain.EvalDays, Holdout: plain.Holdout,
		Types: plain.Types, Positive: plain.Positive, Surfaces: plain.Surfaces, Vectors: plain.Vectors})
	wantError(t, err, "")
	writeText(t, filepath.Join(o.Out, dataset.MetaName), string(text))
	complete := func(rows []pagelog.Row, waivers ...string) (dataset.Meta, error) {
		writeDraftImpressions(t, o.Out, rows, want.Ranking)
		return importer.Complete(t.Context(), o.Out, objection.OfFlags(waivers))
	}

	late := changeRows(pageRows, func(r *pagelog.Row) { r.TimeMS += 50_000 })
	_, err = complete(late)
	if remedy := expectObjection(t, err, "late-impressions").Remedy; !strings.Contains(remedy, "subtract 30000") {
		t.Errorf("the remedy is %q", remedy)
	}
	if m, err := complete(late, "late-impressions"); err != nil || len(m.Leaks) != 1 {
		t.Errorf("with the waiver: the leaks %q, %v", m.Leaks, err)
	}
	_, err = complete(changeRows(pageRows, priceFromSales))
	expectObjection(t, err, "leaking-feature:price")
	got, err := complete(pageRows)
	if err != nil || got.Digest != want.Digest || got.Leaks != nil {
		t.Errorf("digest %s, leaks %q, %v; want %s", got.Digest, got.Leaks, err, want.Digest)
	}
	if problems := dataset.Check(t.Context(), dataset.Dir(o.Out)); len(problems) > 0 {
		t.Error(problems)
	}
}
