//go:build !lean

package importer_test

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/dataset/served/join"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// watchedStore records the dates whose files are read.
type watchedStore struct {
	checkpoints.Store
	mu    sync.Mutex
	dates []string
}

func (s *watchedStore) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if parts := strings.Split(name, "/"); len(parts) == 3 {
		s.mu.Lock()
		s.dates = append(s.dates, parts[1])
		s.mu.Unlock()
	}
	return s.Store.Open(ctx, name)
}

// addNight returns the new data set, and the dates of the servers' files that were read for it.
func addNight(t *testing.T, s shop, own string, o importer.AddOptions) (shop, []string) {
	t.Helper()
	store := &watchedStore{Store: o.Served.Store}
	o.Served = &join.Log{Store: store}
	s = s.mustAdd(t, own, o)
	return s, slices.Compact(slices.Sorted(slices.Values(store.dates)))
}

func readUsers(t *testing.T, path string) []string {
	db, err := duck.Open(t.Context(), duck.Settings{Dir: t.TempDir()})
	mustWork(t, err)
	defer db.Close()
	users, err := db.QueryTexts(t.Context(), "SELECT u FROM read_parquet("+duck.QuoteText(path)+") WHERE u IS NOT NULL")
	mustWork(t, err)
	return users
}

// listLabels returns the labels of each impression, as listImpressions has them.
func listLabels(t *testing.T, s shop) (labels []string) {
	for _, row := range listImpressions(t, s) {
		labels = append(labels, strings.Fields(row)[3])
	}
	return labels
}

func expectRefusal(t *testing.T, s shop, own string, o importer.AddOptions, want ...string) {
	t.Helper()
	_, err := s.add(t, own, o)
	for _, text := range want {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%v; want %q", err, text)
		}
	}
}

// TestNightReadsADayOnce: also with a click that is dated years ago. A damaged copy and an erasure
// leave the result right.
func TestNightReadsADayOnce(t *testing.T) {
	slowtest.Mark(t)
	tr, dir, s := drawTraffic(5), t.TempDir(), importBeforeServing(t)
	lastDay := firstServedDay + servedDays - 1
	var log *join.Log
	for day := firstServedDay; day <= lastDay; day++ {
		fromMS, endMS := startOfShopDay(day), startOfShopDay(day+1)
		log = tr.writeLog(t, dir, fromMS, endMS)
		if day == lastDay-1 {
			stray := traffic{posted: []served.Action{{User: "c1", Item: "s1", Type: "view", TimeMS: startOfShopDay(-900) + 1}}}
			stray.writeLog(t, dir, 0, endMS)
		}
		var read []string
		s, read = addNight(t, s, tr.formatOwn(fromMS, endMS), servedOptions(log, day))
		if day > firstServedDay && !slices.Equal(read, []string{dateOfShopDay(day)}) {
			t.Errorf("the night of %s has read %q", dateOfShopDay(day), read)
		}
		expectImpressions(t, dateOfShopDay(day), s, tr.judgeRows(endMS))
	}
	want := tr.judgeRows(startOfShopDay(lastDay + 1))
	o := servedOptions(log, lastDay)
	o.EraseUsers = put(t, "erased.txt", "c3\n")
	s, read := addNight(t, s, "", o)
	if len(read) > 0 {
		t.Errorf("the erasure has read %q", read)
	}
	copies := new(s.Meta()).ListServedCopies()
	for _, f := range copies {
		if users := readUsers(t, filepath.Join(s.dir, f.Name)); slices.Contains(users, "c3") {
			t.Errorf("%s has the erased user", f.Name)
		}
	}
	mustWork(t, os.Truncate(filepath.Join(s.dir, copies[len(copies)-1].Name), 20))
	if s, read = addNight(t, s, "", servedOptions(log, lastDay)); !slices.Equal(read, []string{dateOfShopDay(lastDay)}) {
		t.Errorf("after damage to the last copy, the night has read %q", read)
	}
	expectImpressions(t, "in the end", s, slices.DeleteFunc(want, func(row string) bool { return strings.HasPrefix(row, "c3 ") }))
}

func TestOwnActionsWithOnlyDates(t *testing.T) {
	slowtest.Mark(t)
	tr, endMS := drawTraffic(6), startOfShopDay(firstServedDay+servedDays)
	for i := range tr.own {
		tr.own[i].TimeMS -= tr.own[i].TimeMS % dayMS
	}
	log := tr.writeLog(t, t.TempDir(), 0, endMS)
	s := importBeforeServing(t).mustAdd(t, tr.formatOwn(0, endMS), servedOptions(log, firstServedDay+servedDays-1))
	expectImpressions(t, "with dates", s, tr.judgeRows(endMS))
}

// drawVisits gives each of 100 users a page of one item on some days, and a view and a purchase of
// it after a time. The shop's own log has them.
func drawVisits(days int, afterMS int64) (tr traffic) {
	for k := range int64(100 * days) {
		p := &served.Page{
			Request: fmt.Sprint("r", k), User: fmt.Sprint("v", k%100), Surface: "home", Items: []string{fmt.Sprint("s", k/100)}, Scores: []float64{0},
			TimeMS: startOfShopDay(firstServedDay) + k*dayMS/100 + 300_000,
		}
		tr.pages = append(tr.pages, p)
		for _, w := range servedWindows {
			tr.own = append(tr.own, served.Action{User: p.User, Item: p.Items[0], Type: w.Label, TimeMS: p.TimeMS + afterMS})
		}
	}
	return tr
}

func windowOptions(log *join.Log, lastDay int) importer.AddOptions {
	return importer.AddOptions{Served: log, Windows: servedWindows, Until: dateOfShopDay(lastDay)}
}

// TestEarlyActions: a late clock is an objection. A shop that shows people what they have just
// viewed is none, since its server had their actions first.
func TestEarlyActions(t *testing.T) {
	slowtest.Mark(t)
	tr, first := drawVisits(1, -60_000), importBeforeServing(t)
	o := windowOptions(tr.writeLog(t, t.TempDir(), 0, math.MaxInt64), firstServedDay)
	expectRefusal(t, first, tr.formatOwn(0, math.MaxInt64), o, "early-actions:view", "early-actions:buy", "by 60 seconds")
	tr.posted, tr.hasOneServer = tr.own, true
	o.Served = tr.writeLog(t, t.TempDir(), 0, math.MaxInt64)
	expectRefusal(t, first, "", o, "99 posted actions of view")
	tr.postedFirst = len(tr.posted)
	o.Served = tr.writeLog(t, t.TempDir(), 0, math.MaxInt64)
	s := first.mustAdd(t, tr.formatOwn(0, math.MaxInt64), o)
	if notes := strings.Join(s.Meta().Import, "\n"); !strings.Contains(notes, "99 of 99 new actions match no page") {
		t.Errorf("the notes lack the count:\n%s", notes)
	}
}

// TestServedByTheHour: windows wait for the clock and for a running server, but not for a log of
// the shop that adds nothing to the posted actions.
func TestServedByTheHour(t *testing.T) {
	slowtest.Mark(t)
	tr, first := drawVisits(1, 60_000), importBeforeServing(t)
	tr.posted, tr.own = tr.own, nil
	log, noonMS := tr.writeLog(t, t.TempDir(), 0, math.MaxInt64), startOfShopDay(firstServedDay)+dayMS/2
	expectOpen := func(name string, o importer.AddOptions, pages, open int) {
		t.Helper()
		var all, unknown int
		for _, labels := range listLabels(t, first.mustAdd(t, "", o)) {
			all++
			unknown += strings.Count(labels[:1], "?")
		}
		if all != pages || unknown != open {
			t.Errorf("%s: %d pages, of which %d are open; want %d and %d", name, all, unknown, pages, open)
		}
	}
	o := windowOptions(log, firstServedDay)
	o.Until = time.UnixMilli(noonMS).UTC().Format(time.RFC3339)
	expectOpen("until noon", o, 50, 2)
	o.Until, o.Now = dateOfShopDay(firstServedDay), time.UnixMilli(noonMS)
	expectOpen("at noon", o, 50, 2)

	status := fmt.Sprintf(`{"writer": "slow", "written_us": %d}`, 1000*(noonMS-9*60_000))
	mustWork(t, checkpoints.WriteObject(t.Context(), log.Store, served.StatusDir+"/slow.json", []byte(status), false))
	expectOpen("with a server that is behind", o, 50, 3)
	o.Now = o.Now.Add(2 * time.Minute)
	expectOpen("once that has fallen silent", o, 50, 2)
}

// TestLeftOutOnLaterNights: the pages of a robot and of a skipped day stay out, although later
// nights read them again.
func TestLeftOutOnLaterNights(t *testing.T) {
	slowtest.Mark(t)
	tr := drawVisits(4, 60_000)
	brokenMS := startOfShopDay(firstServedDay + 2)
	tr.own = slices.DeleteFunc(tr.own, func(a served.Action) bool {
		isLost := a.Type == "view" && a.TimeMS > brokenMS+dayMS/25 && a.TimeMS < brokenMS+dayMS
		return isLost || a.User == "v7" && a.TimeMS >= startOfShopDay(firstServedDay+1)
	})
	tr.pages = slices.DeleteFunc(tr.pages, func(p *served.Page) bool { return p.User == "v7" && p.Request != "r7" })
	s, dir := importBeforeServing(t), t.TempDir()
	for night, want := range []int{99, 198, 198, 297} {
		fromMS, endMS := startOfShopDay(firstServedDay+night), startOfShopDay(firstServedDay+night+1)
		o := windowOptions(tr.writeLog(t, dir, fromMS, endMS), firstServedDay+night)
		if o.Where = `"user" <> 'v7'`; fromMS == brokenMS {
			date := dateOfShopDay(firstServedDay + night)
			expectRefusal(t, s, tr.formatOwn(fromMS, endMS), o, "vanished-label:view", "--skip-day "+date)
			o.SkipDays = []string{date}
		}
		if s = s.mustAdd(t, tr.formatOwn(fromMS, endMS), o); len(listLabels(t, s)) != want {
			t.Errorf("night %d: %d impressions, want %d", night, len(listLabels(t, s)), want)
		}
	}
	if s = s.mustAdd(t, "", importer.AddOptions{SkipDays: []string{dateOfShopDay(firstServedDay)}}); len(listLabels(t, s)) != 198 {
		t.Errorf("without the first day: %d impressions, want 198", len(listLabels(t, s)))
	}
}

// TestTwinsOfServedPages: the shop's own pipeline logs the same pages two seconds later, in either
// order. Reloads of a page stay impressions of their own.
func TestTwinsOfServedPages(t *testing.T) {
	slowtest.Mark(t)
	tr := drawVisits(2, 120_000)
	for _, p := range slices.Clone(tr.pages) {
		reload := *p
		reload.Request, reload.TimeMS = p.Request+"b", p.TimeMS+100_000
		tr.pages = append(tr.pages, &reload)
	}
	addOwn := func(s shop, day int) shop {
		shown := "user,time,item,view,buy\n"
		for _, p := range tr.pages {
			if p.TimeMS/dayMS == startOfShopDay(day)/dayMS {
				shown += fmt.Sprintf("%s,%d,%s,1,1\n", p.User, p.TimeMS/1000+2, p.Items[0])
			}
		}
		var o importer.AddOptions
		o.Requests = put(t, "shown.csv", shown)
		return s.mustAdd(t, "", o)
	}
	log := tr.writeLog(t, t.TempDir(), 0, math.MaxInt64)
	s := importBeforeServing(t).mustAdd(t, tr.formatOwn(0, math.MaxInt64), windowOptions(log, firstServedDay))
	s = addOwn(addOwn(s, firstServedDay), firstServedDay+1)
	if s = s.mustAdd(t, "", windowOptions(log, firstServedDay+1)); len(listLabels(t, s)) != len(tr.pages) {
		t.Errorf("%d impressions, want %d", len(listLabels(t, s)), len(tr.pages))
	}
}

// TestNullsAndTheCatalogue: a page trains with the value that its server read, and with the
// catalogue's only if the server had none.
func TestNullsAndTheCatalogue(t *testing.T) {
	slowtest.Mark(t)
	tr := drawVisits(1, 60_000)
	var want []string
	for k, p := range tr.pages {
		var price, brand served.Feature
		switch k % 3 {
		case 0:
			want = append(want, "7 acme")
			continue
		case 1:
			price.Append(math.NaN(), "")
			brand.Append(math.NaN(), "")
			want = append(want, "NaN ")
		case 2:
			price.Append(2, "")
			brand.Append(math.NaN(), "other")
			want = append(want, "2 other")
		}
		p.Features = []served.NamedFeature{{Name: "brand", Feature: brand}, {Name: "price", Feature: price}}
	}
	o := windowOptions(tr.writeLog(t, t.TempDir(), 0, math.MaxInt64), firstServedDay)
	o.Items, o.ItemID = put(t, "items.csv", "item,title,price,brand\ns0,first,7,acme\n"), "item"
	o.Numbers, o.Categories = []string{"price"}, []string{"brand"}
	var got []string
	for _, row := range listImpressions(t, importBeforeServing(t).mustAdd(t, tr.formatOwn(0, math.MaxInt64), o)) {
		fields := strings.Split(strings.TrimSuffix(row, "\n"), " ")
		got = append(got, fields[4]+" "+fields[6])
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestHeldOutLabels: a label is held out from one window before the cut, and its rate is that of
// the earlier impressions. A ranker's inputs say from when it has not seen each label.
func TestHeldOutLabels(t *testing.T) {
	slowtest.Mark(t)
	const days = 5
	tr, buyMS := drawVisits(days, 60_000), servedWindows[1].MS
	tr.own = slices.DeleteFunc(tr.own, func(a served.Action) bool { return a.Type == "buy" && a.TimeMS < startOfShopDay(firstServedDay+2) })
	o := windowOptions(tr.writeLog(t, t.TempDir(), 0, math.MaxInt64), firstServedDay+days-1)
	s := importBeforeServing(t).mustAdd(t, tr.formatOwn(0, math.MaxInt64), o)
	inputs, err := s.Inputs(t.Context(), job.What{Task: recspec.TaskRank})
	mustWork(t, err)
	if closedMS := tr.own[len(tr.own)-1].TimeMS + 1; inputs.Ranker.FindLabelCut(1) != closedMS-buyMS+1 || s.Meta().Ranking.LabelRates[1] == 0 {
		t.Errorf("with all days: the cuts %d, and the rates %v", inputs.Ranker.LabelCutsMS, s.Meta().Ranking.LabelRates)
	}
	o = importer.AddOptions{}
	o.RankCut = dateOfShopDay(firstServedDay + days - 1)
	s = s.mustAdd(t, "", o)
	r := s.Meta().Ranking
	if r.LabelCutsMS[1] != r.CutMS-buyMS+1 || r.LabelRates[0] != 1 || r.LabelRates[1] != 0 {
		t.Errorf("without the last day: the cuts %d, and the rates %v", r.LabelCutsMS, r.LabelRates)
	}
	sampler := impressions.NewSampler(openWindow(t, s.Dataset).reader, job.What{Shards: 1, UsersPerShard: r.TrainRequests})
	mustWork(t, sampler.OpenShards(t.Context(), 0))
	var b impressions.Batch
	sampler.Batch(&b, 0, 0)
	counts := map[int32]int{}
	for _, labels := range b.Labels {
		counts[labels]++
	}
	// All purchases are of the held-out days, and the last half hour's views are held out too.
	const view = 1
	if open := impressions.UnknownBit(1); counts[view] == 0 || counts[view|open] == 0 || counts[view]+counts[view|open]+counts[impressions.UnknownBit(0)|open] != len(b.Labels) {
		t.Errorf("the training has these labels, in hexadecimal: %x", counts)
	}
}

// TestItemThatWasOnlyBought: if the training has only items with many impressions, the ranker reads
// one without any as a new item. The training itself hides only the items that it draws.
func TestItemThatWasOnlyBought(t *testing.T) {
	slowtest.Mark(t)
	var rows []pagelog.Row
	for k := range int64(8 * 200) {
		rows = append(rows, pagelog.Row{
			User: fmt.Sprint("c", k%50), Item: fmt.Sprint("i", k%7), Page: fmt.Sprint(k), Click: k%3 == 0, Price: "1", Device: "ios",
			TimeMS: pagelog.StartMS + 1000 + k*pagelog.DayMS/200,
		})
	}
	o := pageOptions(t, rows)
	o.RankCut, o.RankUntil = importer.CutAtEnd, ""
	s := importShop(t, o).mustAdd(t, fmt.Sprintf("user,time,item\nc1,%d,i20\n", pagelog.StartMS+7*pagelog.DayMS+1), importer.AddOptions{})
	w := openWindow(t, s.Dataset)
	e, err := w.log.Ranking().ChooseEncoding(job.What{})
	mustWork(t, err)
	e, err = w.log.MeasureScales(t.Context(), e, w.counts)
	mustWork(t, err)
	packer, err := w.log.NewPacker(e, 0, w.counts)
	mustWork(t, err)
	users, err := w.log.CountAllUsers(t.Context(), w.counts)
	mustWork(t, err)
	items := int32(w.log.Data().Meta().Items)
	for item := range items {
		var b impressions.Batch
		b.Reset()
		page := &impressions.Page{TimeMS: pagelog.StartMS + 8*pagelog.DayMS, Item: []int32{item}, User: users.FindUser(-1, dataset.Sequence{})}
		numbers, categories := e.Features.CountFeatures()
		page.Numbers, page.Categories = make([]float32, numbers), make([]int32, categories)
		packer.Add(&b, page, impressions.View{KnownMS: page.TimeMS})
		if id, _, _ := w.log.Data().Item(int(item)); id == "i20" && b.Item[0] != items || id == "i1" && b.Item[0] != item {
			t.Errorf("%s is read as item %d of %d; the training covers %d impressions or more", id, b.Item[0], items, e.LeastShown)
		}
	}
	if e.LeastShown == 0 {
		t.Error("the training seems to cover items without impressions")
	}
}
