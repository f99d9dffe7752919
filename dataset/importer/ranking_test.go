//go:build !lean

package importer_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
)

// pageRows are the impressions of most tests. A ranker trains from day 3 to before day 8.
var pageRows = pagelog.Draw(1, 30)

func pageOptions(t *testing.T, rows []pagelog.Row) importer.Options {
	t.Helper()
	return importer.Options{
		Sources: []string{pagelog.Write(t, "log.csv", pagelog.FormatActions(rows))}, Out: filepath.Join(t.TempDir(), "shop"),
		Items: pagelog.Write(t, "items.csv", pagelog.FormatItems()), ItemText: []string{"title"}, Interest: "kind",
		Requests: pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(rows)), Labels: []string{"click"},
		Numbers: []string{"Price", "weight"}, Categories: []string{"device", "brand"},
		Cut: pagelog.Date(3), RankCut: pagelog.Date(8), RankUntil: pagelog.Date(11), Holdout: .2, Threads: 1,
	}
}

// addPages adds the actions and the impressions of some rows.
func (s shop) addPages(t *testing.T, rows []pagelog.Row, o importer.AddOptions) (shop, error) {
	t.Helper()
	if o.Requests == "" && len(rows) > 0 {
		o.Requests = pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(rows))
	}
	return s.add(t, pagelog.FormatActions(rows), o)
}

func (s shop) mustAddPages(t *testing.T, rows []pagelog.Row, o importer.AddOptions) shop {
	t.Helper()
	next, err := s.addPages(t, rows, o)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// sumNumbers adds up the counts in the line of a report that matches a pattern.
func sumNumbers(t *testing.T, d *dataset.Dataset, pattern string) (sum int) {
	t.Helper()
	line := regexp.MustCompile(pattern).FindString(strings.Join(d.Meta().Import, "\n"))
	for _, found := range regexp.MustCompile(`[ :](\d+) `).FindAllStringSubmatch(line, -1) {
		n, _ := strconv.Atoi(found[1])
		sum += n
	}
	return sum
}

// countBefore computes the counters of an impression from their definitions.
func countBefore(row pagelog.Row, rate float64) map[string]float64 {
	const hourMS = 60 * 60 * 1000
	hour, counts := row.TimeMS/hourMS, map[string]float64{}
	for owner, weight := range map[string]float64{"item": 20, "user": 5} {
		sums := map[string]float64{}
		addEvent := func(what string, timeMS int64) {
			if age := float64(hour - 1 - timeMS/hourMS); age >= 0 {
				sums[what]++
				sums[what+"_1h"] += math.Exp2(-age)
				sums[what+"_24h"] += math.Exp2(-age / 24)
			}
		}
		var shown, clicked float64 // on earlier days
		for _, other := range pageRows {
			if owner == "item" && other.Item != row.Item || owner == "user" && other.User != row.User {
				continue
			}
			addEvent("impressions", other.TimeMS)
			if other.Click {
				addEvent("positives", other.TimeMS+20_000)
			}
			if other.Day() < row.Day() {
				shown++
				clicked += map[bool]float64{true: 1}[other.Click]
			}
		}
		for _, what := range []string{"impressions", "positives"} {
			for _, halfLife := range []string{"", "_1h", "_24h"} {
				counts[owner+"_"+what+halfLife] = math.Log1p(sums[what+halfLife])
			}
		}
		counts[owner+"_rate_click"] = (clicked + weight*rate) / (shown + weight)
	}
	return counts
}

// The judge counts the rows of the files, without any code of the importer.
func TestEveryImpressionIsUsed(t *testing.T) {
	t.Parallel()
	o := pageOptions(t, pageRows)
	o.SkipBad = true
	o.Requests = pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(append(pageRows[:3:3], pageRows...))+
		",1709251300000,i1,p,false,1,ios\nc1,1709251300000,i1,p,false,cheap,ios\nc1,4000000000000,i1,q,false,1,ios\nc1,2\n")
	d := imported(t, o)
	stored := expectRows(t, d, pagelog.SelectDays(pageRows, 3, 11))
	report := strings.Join(d.Meta().Import, "\n")
	if want := fmt.Sprintf("%d of %d impressions are used", len(pageRows), len(pageRows)+7); !strings.Contains(report, want) {
		t.Errorf("the report lacks %q:\n%s", want, report)
	}
	if left, parts := sumNumbers(t, d, `used; left out:.*`), sumNumbers(t, d, `ranking: .*`); left != 7 || parts != len(pageRows) {
		t.Errorf("the report leaves out %d rows and divides %d; want 7 and %d:\n%s", left, parts, len(pageRows), report)
	}

	r := d.Meta().Ranking
	for _, row := range pagelog.SelectDays(pageRows, 3, 11) {
		got := stored[keyOf(row)]
		counts := countBefore(row, r.LabelRates[0])
		for name, want := range counts {
			if has := float64(got.counters[slices.Index(r.Counters, name)]); math.Abs(has-want) > 1e-4 {
				t.Fatalf("%+v: %s is %g, want %g", row, name, has, want)
			}
		}
		if got.isNew != (counts["item_impressions"] == 0) {
			t.Fatalf("%+v: hidden is %t, with the counters %v", row, got.isNew, counts)
		}
		item, _ := strconv.Atoi(row.Item[1:])
		want := []string{strings.TrimSuffix(row.Price+"NaN", "5NaN"), strconv.Itoa(item), row.Device, fmt.Sprint("brand", item%2)}
		if strings.HasPrefix(row.Device, "rare") {
			want[2] = "other"
		}
		if got.isNew { // it lacks what the catalogue says
			want[1], want[3] = "NaN", ""
		}
		has := []string{strings.TrimSuffix(fmt.Sprint(got.numbers[0]), "5"), fmt.Sprint(got.numbers[1])}
		for f, category := range r.Features.Categories {
			has = append(has, append(slices.Clip(category.Values), "other")[got.categories[f]])
		}
		if !slices.Equal(has, want) {
			t.Fatalf("%+v has the features %q, want %q", row, has, want)
		}
	}
}

func TestImpressionsLeavePinnerFormersTablesAlone(t *testing.T) {
	t.Parallel()
	o := pageOptions(t, pageRows)
	with := imported(t, o).Meta()
	o.Requests, o.Out = "", o.Out+"-plain"
	plain := imported(t, o).Meta()
	if with.Version != 5 || plain.Version != 2 {
		t.Errorf("versions %d and %d, want 5 and 2", with.Version, plain.Version)
	}
	with.Ranking, with.Version = nil, 2
	if digest, _ := with.ComputeDigest(); digest != plain.Digest {
		t.Errorf("without its requests, the data set is %+v; want %+v", with, plain)
	}
}

// Each request trains once in an epoch, on any number of shards, and visitors are held out like
// other users.
func TestShardsDivideTheRequests(t *testing.T) {
	t.Parallel()
	d := imported(t, pageOptions(t, pageRows))
	want := 0
	for _, r := range pagelog.SelectDays(pageRows, 3, 8) {
		if !dataset.HeldoutID(r.User, .2) {
			want++
		}
	}
	for _, shards := range []int{1, 7} {
		sampler := impressions.NewSampler(openWindow(t, d).reader, job.What{Shards: shards, UsersPerShard: 1000})
		seen := map[uint64]bool{}
		shown := 0
		for shard := range ringleader.Shard(shards) {
			if err := errors.Join(sampler.CloseOthers(shard), sampler.OpenShards(t.Context(), shard)); err != nil {
				t.Fatal(err)
			}
			var b impressions.Batch
			sampler.Batch(&b, 0, shard)
			shown += len(b.Item)
			for _, number := range b.Request {
				seen[number] = true
			}
		}
		if shown != want || len(seen)*pagelog.PageSize != want || d.Meta().Ranking.TrainRequests != len(seen) {
			t.Errorf("%d shards train %d impressions in %d requests; want %d", shards, shown, len(seen), want)
		}
	}
}

// What the ranker reads of a later item must be the same whether or not anybody clicks on it.
func TestLaterItemsOweNothingToActions(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	unclicked := slices.Clone(pageRows)
	for i, r := range unclicked {
		item, _ := strconv.Atoi(r.Item[1:])
		unclicked[i].Click = r.Click && item < pagelog.OldItems+3*pagelog.NewItems
	}
	for name, change := range map[string]func(*importer.Options){
		"a table of items": func(*importer.Options) {},
		"all items":        func(o *importer.Options) { o.AllItems = true },
		"texts in the log": func(o *importer.Options) {
			o.Items, o.Numbers, o.Categories = "", nil, nil
			o.ItemText, o.Interest, o.AllItems = []string{"'kind' || right(item, 1)"}, "right(item, 1)", true
		},
	} {
		var described [2]map[string]string
		for k, rows := range [][]pagelog.Row{pageRows, unclicked} {
			o := pageOptions(t, pagelog.SelectDays(rows, 0, 9))
			change(&o)
			s := importShop(t, o)
			s = s.mustAddPages(t, pagelog.SelectDays(rows, 9, 10), importer.AddOptions{})
			s = s.mustAddPages(t, pagelog.SelectDays(rows, 10, 12), importer.AddOptions{})
			vectors, err := s.RankerVectors(t.Context())
			if err := errors.Join(err, s.ForRanker().LoadAll(t.Context())); err != nil {
				t.Fatal(err)
			}
			described[k] = map[string]string{}
			for i := range vectors.Rows {
				id, _, interest := s.ForRanker().Item(i)
				if item, _ := strconv.Atoi(id[1:]); item >= pagelog.OldItems+3*pagelog.NewItems {
					described[k][id] = fmt.Sprintf("%s %.4f", interest, vectors.ReadRow(i, make([]float32, vectors.Cols)))
				}
			}
		}
		if len(described[0]) < 10 || !maps.Equal(described[0], described[1]) {
			t.Errorf("%s: with clicks the items are\n%.600v\nand without them\n%.600v", name, fmt.Sprint(described[0]), fmt.Sprint(described[1]))
		}
		if hasText := regexp.MustCompile(`0\.\d*[1-9]`).MatchString(described[0]["i40"]); hasText == (name == "texts in the log") {
			t.Errorf("%s: a later item is %s", name, described[0]["i40"])
		}
	}
}

func TestActionsWithOnlyADateAreHiddenOnTheirDay(t *testing.T) {
	t.Parallel()
	o := pageOptions(t, pageRows)
	o.Sources[0] = pagelog.Write(t, "log.csv", regexp.MustCompile(`\d{13}`).ReplaceAllStringFunc(pagelog.FormatActions(pageRows), func(ms string) string {
		n, _ := strconv.ParseInt(ms, 10, 64)
		return time.UnixMilli(n).UTC().Format(time.DateOnly)
	}))
	d := imported(t, o)
	expectRows(t, d, pagelog.SelectDays(pageRows, 4, 11)) // the vectors know the clicks of day 3
	w := openWindow(t, d)
	for _, r := range w.examples {
		b, user, want := w.pack(r), d.ForRanker().User(int(r.User)).ID, 0
		for _, row := range pagelog.SelectDays(pageRows, 0, pagelog.Row{TimeMS: r.TimeMS()}.Day()) {
			if row.Click && row.User == user {
				want++
			}
		}
		if len(b.PastItem) != want {
			t.Fatalf("%s sees %d actions at %d; want the %d of earlier days", user, len(b.PastItem), r.TimeMS(), want)
		}
	}
}

func TestImpressionsAfterTheirClicksAreReported(t *testing.T) {
	t.Parallel()
	late := slices.Clone(pageRows)
	for i := range late {
		late[i].TimeMS += 50_000
	}
	o := pageOptions(t, pageRows)
	o.Requests = pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(late))
	_, err := importer.Import(t.Context(), o)
	if found := objection.List(err); len(found) != 1 || !strings.Contains(found[0].Reason, "usually 30s before") || !strings.Contains(found[0].Remedy, "--request-shift=-30s") {
		t.Errorf("the import gives %v", err)
	}
	waived := o
	waived.Waivers = objection.OfFlags([]string{"late-impressions"})
	waived.Requests = pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(pagelog.SelectDays(late, 0, 9)))
	next := importer.Options{Requests: pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(pagelog.SelectDays(late, 9, 12)))}
	if leaks := new(importShop(t, waived).mustAdd(t, "", importer.AddOptions{Options: next}).Meta()).ListLeaks(); len(leaks) != 1 {
		t.Errorf("a day after the waiver, the data set notes %q", leaks)
	}
	o.RequestShift, o.Out = -30*time.Second, o.Out+"-shifted"
	if leaks := new(imported(t, o).Meta()).ListLeaks(); leaks != nil {
		t.Errorf("after the shift, the import reports %q", leaks)
	}
}

// Every form of the table gives the data set of the plain one.
func TestImpressionsAreReadLikeTheLog(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	want := imported(t, pageOptions(t, pageRows)).Meta().Digest
	actions, shown := pagelog.FormatActions(pageRows), pagelog.FormatImpressions(pageRows)
	rename := strings.NewReplacer("user,time,item", "customer,at,sku").Replace
	useNames := func(o *importer.Options) {
		o.Sources[0] = pagelog.Write(t, "log.csv", rename(actions))
		o.User, o.Time, o.Item, o.ItemID = "customer", "at", "lower(sku)", "item"
	}
	for name, change := range map[string]func(*importer.Options){
		"the usual names beside others": useNames,
		"the log's names": func(o *importer.Options) {
			useNames(o)
			o.Requests = pagelog.Write(t, "shown.csv", strings.Replace(rename(shown), "request", "page id", 1))
			o.RequestID = "page id"
		},
		"the log's format": func(o *importer.Options) {
			o.CSV, o.ItemsCSV = "delim='::', skip=1", "delim=','"
			o.Sources[0] = pagelog.Write(t, "log.csv", "export\n"+strings.ReplaceAll(actions, ",", "::"))
			o.Requests = pagelog.Write(t, "shown.csv", "export\n"+strings.ReplaceAll(shown, ",", "::"))
		},
		"a folder, in another order": func(o *importer.Options) {
			reversed := slices.Clone(pageRows)
			slices.Reverse(reversed)
			o.Requests = filepath.Dir(pagelog.Write(t, "a.csv", pagelog.FormatImpressions(reversed[:999])))
			if err := os.WriteFile(filepath.Join(o.Requests, "b.csv"), []byte(pagelog.FormatImpressions(reversed[999:])), 0o666); err != nil {
				t.Fatal(err)
			}
		},
		"other spellings": func(o *importer.Options) {
			o.Requests = pagelog.Write(t, "shown.csv", strings.NewReplacer(",3\n", ",3.0\n", ",,", ",NULL,", ",ios", ", ios").Replace(shown))
		},
		"a query with types": func(o *importer.Options) {
			o.Requests = pagelog.Write(t, "shown.sql", fmt.Sprintf("SELECT * REPLACE (make_timestamp_ms(time) AS time) FROM '%s'", o.Requests))
		},
	} {
		o := pageOptions(t, pageRows)
		change(&o)
		if m, err := importer.Import(t.Context(), o); err != nil || m.Digest != want {
			t.Errorf("%s: digest %s, %v; want %s", name, m.Digest, err, want)
		}
	}
}

func TestBadFeatures(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	shown := pagelog.FormatImpressions(pageRows)
	appendRow := func(row string) func(*importer.Options) {
		return func(o *importer.Options) { o.Requests = pagelog.Write(t, "shown.csv", shown+row) }
	}
	replace := func(pattern, by string) func(*importer.Options) {
		return func(o *importer.Options) {
			o.Requests = pagelog.Write(t, "shown.csv", regexp.MustCompile(pattern).ReplaceAllString(shown, by))
		}
	}
	for name, c := range map[string]struct {
		change    func(*importer.Options)
		err, note string
	}{
		"a missing column": {func(o *importer.Options) { o.Numbers = []string{"cost"} }, `numbers: .*shown.csv: column "cost" is missing; there are user, .* or in .*items.csv`, ""},
		"a label":          {func(o *importer.Options) { o.Numbers = []string{"CLICK"} }, `numbers "CLICK": the column is a label`, ""},
		"a name twice":     {func(o *importer.Options) { o.Categories = []string{"price"} }, `categories "price": .* only once`, ""},
		"text":             {appendRow("c1,1709251300000,i1,p,false,cheap,ios\n"), `a value in Price that is no finite number, such as "cheap" in .*shown.csv line 3602`, ""},
		"infinity":         {appendRow("c1,1709251300000,i1,p,false,-inf,ios\n"), `such as "-inf" in .*shown.csv line 3602`, ""},
		"too large":        {appendRow("c1,1709251300000,i1,p,false,1e39,ios\n"), `such as "1e39" in .*shown.csv line 3602`, ""},
		"text in the items": {func(o *importer.Options) {
			o.Items = pagelog.Write(t, "items.csv", pagelog.FormatItems()+"x,a,b,c,heavy\n")
		},
			`a value in weight .* "heavy" in .*items.csv line 56`, ""},
		"two values of an item": {func(o *importer.Options) {
			o.Items = pagelog.Write(t, "items.csv", pagelog.FormatItems()+"i1,a,b,c,1\n")
		},
			`items.csv: 1 items have several values in brand, such as the item "i1"`, ""},
		"only bad rows": {func(o *importer.Options) {
			o.SkipBad = true
			replace(`,17\d+,`, ",never,")(o)
		}, `"never" in .*shown.csv line 2`, ""},
		"a constant":       {replace(`,[0-9.]*(,\w+\n)`, ",7$1"), "", "Price has only the value 7"},
		"no value":         {replace(`,[0-9.]*(,\w+\n)`, ",$1"), "", "Price has no value"},
		"ids":              {func(o *importer.Options) { o.Categories = []string{"request"} }, "", "no value of request occurs 200 times"},
		"no label":         {replace(",true,", ",false,"), "", "no training impression has the label click"},
		"other users":      {replace(`\nc([1-9])`, "\nk$1"), "", `impressions with a label are of users without any action, such as "k`},
		"an unused column": {func(o *importer.Options) { o.Categories = nil }, "", "unused: columns of the impressions: device;"},
	} {
		o := pageOptions(t, pageRows)
		c.change(&o)
		m, err := importer.Import(t.Context(), o)
		if (err != nil) != (c.err != "") || !regexp.MustCompile(c.err).MatchString(fmt.Sprint(err)) || !strings.Contains(strings.Join(m.Import, "\n"), c.note) {
			t.Errorf("%s: %v, with the report %q; want the error %q and the note %q", name, err, m.Import, c.err, c.note)
		}
	}
}

// PinnerFormer reads a shop's own vectors as they are, and the ranker reads them with length 1. It
// also has the vectors of items that were shown and never chosen.
func TestLongItemVectorsAreScaledForTheRanker(t *testing.T) {
	t.Parallel()
	vectors := "id,vector\n"
	for i := range pagelog.OldItems + pagelog.NewItems*pagelog.Days {
		vectors += fmt.Sprintf("i%d,\"[%d, 30, -40, 0]\"\n", i, i)
	}
	o := pageOptions(t, pageRows)
	o.Vectors, o.ItemText = pagelog.Write(t, "vectors.csv", vectors), nil
	expectUnitVectors(t, o)
	o.Out, o.AllItems = t.TempDir(), true
	expectUnitVectors(t, o)
}

func expectUnitVectors(t *testing.T, o importer.Options) {
	t.Helper()
	if _, err := importer.Import(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(o.Out), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	scaled, err := d.RankerVectors(t.Context())
	if err != nil || scaled.Rows < pagelog.OldItems+pagelog.NewItems*(pagelog.Days-1) || d.Vectors().ReadRow(0, make([]float32, 4))[1] != 30 {
		t.Fatalf("%d vectors, %v; want one for each shown item, and unchanged ones for PinnerFormer", scaled.Rows, err)
	}
	for i := range scaled.Rows {
		row := scaled.ReadRow(i, make([]float32, 4))
		if squares := row[0]*row[0] + row[1]*row[1] + row[2]*row[2]; math.Abs(float64(squares)-1) > 2e-3 {
			t.Errorf("item %d has the vector %v", i, row)
		}
	}
}
