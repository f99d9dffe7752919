//go:build !lean

package importer_test

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/dataset/served/join"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

const (
	dayMS          = daySeconds * 1000
	firstServedDay = 10
	servedDays     = 5
)

var servedWindows = []served.Window{{Label: "view", MS: 30 * 60 * 1000}, {Label: "buy", MS: 2 * dayMS}}

func startOfShopDay(day int) int64 { return (firstDay + int64(day)*daySeconds) * 1000 }

func dateOfShopDay(day int) string {
	return time.UnixMilli(startOfShopDay(day)).UTC().Format(time.DateOnly)
}

// traffic is what the servers and the clients of a shop have logged.
type traffic struct {
	pages       []*served.Page // in the order of the answers
	posted, own []served.Action
	// hasOneServer keeps the order of the answers, which two servers know only to the microsecond.
	hasOneServer bool
	postedFirst  int // actions that reach the servers before the pages
}

// drawTraffic has few users and items, so that an action could belong to several pages.
func drawTraffic(seed uint64) (tr traffic) {
	random := rand.New(rand.NewPCG(seed, 7))
	for k := range 400 {
		user := random.IntN(12)
		p := &served.Page{
			Request: fmt.Sprint("r", k), User: fmt.Sprint("c", user), Surface: "home", Experiment: "e", Shares: "a=50,b=50", Arm: []string{"a", "b"}[user%2],
			FailedRequests: 2, TimeMS: startOfShopDay(firstServedDay) + int64(k)*servedDays*dayMS/400 + 1000*random.Int64N(600),
		}
		price := served.Feature{IsList: true}
		for _, item := range random.Perm(8)[:3] {
			p.Items, p.Scores = append(p.Items, fmt.Sprint("s", item)), append(p.Scores, 0)
			price.Append([]float64{math.NaN(), random.Float64(), 1e20}[random.IntN(3)], "")
		}
		var device served.Feature
		device.Append([]float64{3, .5, math.NaN(), math.NaN()}[k%4], []string{"", "", "ios", ""}[k%4])
		p.Features = []served.NamedFeature{{Name: "device", Feature: device}, {Name: "price", Feature: price}}
		switch tr.pages = append(tr.pages, p); random.IntN(12) {
		case 0:
			again := *p
			again.TimeMS += 1000
			tr.pages = append(tr.pages, &again)
		case 1:
			p.User, p.Shares = "", ""
			continue
		case 2:
			p.Shares = ""
		case 3:
			p.Experiment, p.Shares = "", ""
		}
		for range random.IntN(3) {
			w := servedWindows[random.IntN(2)]
			a := served.Action{User: p.User, Item: p.Items[random.IntN(3)], Type: w.Label, TimeMS: p.TimeMS + 1000*(random.Int64N(w.MS*3/2000)-30)}
			a.Request = []string{p.Request, p.Request, "", "unknown"}[random.IntN(4)]
			if random.IntN(5) == 0 { // the visitor has logged in
				a.User = fmt.Sprint("c", random.IntN(12))
			}
			if random.IntN(3) > 0 {
				tr.posted = append(tr.posted, a)
			}
			if a.Request, a.TimeMS = "", a.TimeMS+2000; random.IntN(3) > 0 {
				tr.own = append(tr.own, a)
			}
		}
	}
	return tr
}

// writeLog lets two servers log the rows of some time.
func (tr traffic) writeLog(t *testing.T, dir string, fromMS, endMS int64) *join.Log {
	t.Helper()
	store, err := file.Open(dir)
	mustWork(t, err)
	t.Cleanup(store.Close)
	var servers [2]*served.Writer
	for i := range servers {
		servers[i], err = served.NewWriter(t.Context(), store, slog.New(slog.DiscardHandler))
		mustWork(t, err)
	}
	posted := 0
	post := func(count int) {
		for ; posted < count; posted++ {
			server := servers[posted%2]
			if tr.hasOneServer {
				server = servers[0]
			}
			if a := tr.posted[posted]; a.TimeMS >= fromMS && a.TimeMS < endMS {
				server.AddAction(a)
			}
		}
	}
	post(tr.postedFirst)
	for _, p := range tr.pages {
		server := servers[len(p.Request)%2]
		if tr.hasOneServer {
			server = servers[0]
		}
		if p := *p; p.TimeMS >= fromMS && p.TimeMS < endMS {
			server.AddPage(&p)
		}
	}
	post(len(tr.posted))
	mustWork(t, errors.Join(servers[0].Close(), servers[1].Close()))
	return &join.Log{Store: store, Dir: dir}
}

func mustWork(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (tr traffic) formatOwn(fromMS, endMS int64) string {
	text := shopHeader
	for _, a := range tr.own {
		if a.TimeMS >= fromMS && a.TimeMS < endMS {
			text += fmt.Sprintf("%s,%d,%s,%s,0,home,title\n", a.User, a.TimeMS/1000, a.Item, a.Type)
		}
	}
	return text
}

// judgeLabels applies the manual's rules to every pair of a page and an action. A label is 1, 0, or
// ? while its window is open. An own action at midnight has only a date.
func (tr traffic) judgeLabels(endMS int64) map[*served.Page][]string {
	findLatest := func(a served.Action) int64 {
		if a.TimeMS%dayMS == 0 {
			return a.TimeMS + dayMS - 1
		}
		return a.TimeMS
	}
	closedMS := endMS
	if len(tr.own) > 0 {
		closedMS = 0
		for _, a := range tr.own {
			if a.TimeMS < endMS {
				closedMS = min(endMS, max(closedMS, findLatest(a)+1))
			}
		}
	}
	labels, isSeen := map[*served.Page][]string{}, map[string]bool{}
	for _, p := range tr.pages {
		isPreview := p.Shares == "" && slices.ContainsFunc(tr.pages, func(other *served.Page) bool {
			return other.User == p.User && other.Experiment == p.Experiment && other.Shares != "" && other.TimeMS/dayMS == p.TimeMS/dayMS
		})
		if p.User != "" && p.TimeMS < endMS && !isSeen[p.Request] && !isPreview {
			isSeen[p.Request], labels[p] = true, make([]string, len(p.Items))
		}
	}
	for _, w := range servedWindows {
		isNear := func(a served.Action, ms int64) bool { return max(a.TimeMS-ms, ms-findLatest(a)) < w.MS }
		actions := slices.DeleteFunc(slices.Clone(tr.own), func(own served.Action) bool {
			return slices.ContainsFunc(tr.posted, func(a served.Action) bool {
				return a.TimeMS < endMS && a.User == own.User && a.Item == own.Item && a.Type == own.Type && isNear(own, a.TimeMS)
			})
		})
		has := map[string]bool{}
		for _, a := range slices.Concat(actions, tr.posted) {
			var named, last *served.Page
			for p := range labels {
				if a.Type != w.Label || a.TimeMS >= endMS || !slices.Contains(p.Items, a.Item) || !isNear(a, p.TimeMS) {
					continue
				}
				if p.Request == a.Request {
					named = p
				} else if p.User == a.User && p.TimeMS <= findLatest(a) && (last == nil || p.TimeMS > last.TimeMS) {
					last = p
				}
			}
			if p := cmp.Or(named, last); p != nil {
				has[p.Request+a.Item] = true
			}
		}
		for p, ofPage := range labels {
			for i, item := range p.Items {
				if p.TimeMS+w.MS > closedMS {
					ofPage[i] += "?"
				} else {
					ofPage[i] += map[bool]string{false: "0", true: "1"}[has[p.Request+item]]
				}
			}
		}
	}
	return labels
}

// judgeRows returns what listImpressions must find.
func (tr traffic) judgeRows(endMS int64) (rows []string) {
	for p, labels := range tr.judgeLabels(endMS) {
		number, device := p.Features[0].Value(0)
		if !math.IsNaN(number) {
			device = fmt.Sprint(number)
		}
		for i, item := range p.Items {
			rows = append(rows, fmt.Sprintln(p.User, p.TimeMS, item, labels[i], float32(p.Features[1].Numbers[i]), i+1, device))
		}
	}
	slices.Sort(rows)
	return rows
}

func listImpressions(t *testing.T, s shop) (rows []string) {
	t.Helper()
	log, err := impressions.Open(t.Context(), s.Dataset)
	mustWork(t, err)
	defer func() { mustWork(t, log.Close()) }()
	for _, users := range log.SampleUsers(math.MaxInt, true) {
		g, err := log.LoadRequests(t.Context(), users, log.Ranking().StartMS, log.Ranking().UntilMS)
		mustWork(t, err)
		for _, r := range g.Requests {
			for i, item := range r.AppendItems(nil) {
				var labels string
				for l := range servedWindows {
					label := fmt.Sprint(r.Labels()[i] >> l & 1)
					if impressions.IsUnknown(r.Labels()[i], l) {
						label = strings.ReplaceAll(label, "0", "?")
					}
					labels += label
				}
				id, _, _ := log.Data().Item(int(item))
				row := []any{log.Data().User(int(r.User)).ID, r.TimeMS(), id, labels}
				if _, categories := log.Ranking().ListColumns(); len(categories) > 0 {
					row = append(row, r.Number(i, 0), r.Number(i, 1), r.Category(i, 0))
				}
				rows = append(rows, fmt.Sprintln(row...))
			}
		}
	}
	slices.Sort(rows)
	return rows
}

func expectImpressions(t *testing.T, name string, s shop, want []string) {
	t.Helper()
	got := listImpressions(t, s)
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Fatalf("%s: row %d is %q, want %q", name, i, got[i], want[i])
		}
	}
	if len(got) != len(want) || len(got) == 0 {
		t.Fatalf("%s: %d rows, want %d", name, len(got), len(want))
	}
}

func importBeforeServing(t *testing.T) shop {
	o := shopOptions(t, shopRows(0, firstServedDay-1))
	o.Cut = importer.CutAtEnd
	return importShop(t, o)
}

func servedOptions(log *join.Log, lastDay int) importer.AddOptions {
	o := importer.AddOptions{Served: log, Windows: servedWindows, Until: dateOfShopDay(lastDay)}
	o.Numbers, o.Categories = []string{"Price"}, []string{"device"}
	return o
}

// TestServedNights adds a log night by night, with a file that comes two nights late, and then all
// at once to a data set that already has the actions.
func TestServedNights(t *testing.T) {
	slowtest.Mark(t)
	tr, dir, first := drawTraffic(1), filepath.Join(t.TempDir(), "day=1[x]"), importBeforeServing(t)
	isLate := func(p *served.Page) bool { return p.Request == "r7" }
	prompt, late := tr, traffic{pages: slices.DeleteFunc(slices.Clone(tr.pages), func(p *served.Page) bool { return !isLate(p) })}
	prompt.pages = slices.DeleteFunc(slices.Clone(tr.pages), isLate)
	nightly, lastDay := first, firstServedDay+servedDays-1
	var log *join.Log
	for day := firstServedDay; day <= lastDay; day++ {
		fromMS, endMS := startOfShopDay(day), startOfShopDay(day+1)
		log = prompt.writeLog(t, dir, fromMS, endMS)
		o, logged := servedOptions(log, day), prompt
		if day > firstServedDay {
			o = importer.AddOptions{Served: log, Until: o.Until}
		}
		if day == lastDay {
			logged = tr
			late.writeLog(t, dir, 0, endMS)
		}
		nightly = nightly.mustAdd(t, tr.formatOwn(fromMS, endMS), o)
		expectImpressions(t, dateOfShopDay(day), nightly, logged.judgeRows(endMS))
	}
	endMS := startOfShopDay(lastDay + 1)
	if again := nightly.mustAdd(t, "", servedOptions(log, lastDay)); again.Meta().Digest != nightly.Meta().Digest {
		t.Errorf("a repeated night changes the digest")
	}
	withActions := first.mustAdd(t, tr.formatOwn(0, endMS), importer.AddOptions{})
	atOnce := withActions.mustAdd(t, "", servedOptions(&join.Log{Store: log.Store}, lastDay))
	want := tr.judgeRows(endMS)
	expectImpressions(t, "at once, from copies", atOnce, want)

	counts, meta := map[string]float64{}, atOnce.Meta()
	for p, labels := range tr.judgeLabels(endMS) {
		for i := 0; i < len(labels) && !meta.HoldsOut(p.User); i++ {
			counts[labels[i][1:]]++
		}
	}
	if got := atOnce.Meta().Ranking.LabelRates[1]; counts["?"] == 0 || got != counts["1"]/(counts["0"]+counts["1"]) {
		t.Errorf("the rate of buy is %g; want the share of the known labels among %v", got, counts)
	}

	o := servedOptions(log, lastDay)
	o.Windows = []served.Window{{Label: "view", MS: dayMS}, {Label: "buy", MS: dayMS, Types: []string{"buy", "view"}}}
	expectImpressions(t, "after other windows", withActions.mustAdd(t, "", o).mustAdd(t, "", servedOptions(log, lastDay)), want)

	o = servedOptions(log, lastDay)
	o.EraseUsers = put(t, "erased.txt", "c3\n")
	expectImpressions(t, "with an erasure", withActions.mustAdd(t, "", o), slices.DeleteFunc(want, func(row string) bool { return strings.HasPrefix(row, "c3 ") }))
}

// TestServedUntilBeyondTheLog: windows stay open while nothing is known of their end. They close
// when the logs arrive, and also if only the shop's own actions go on.
func TestServedUntilBeyondTheLog(t *testing.T) {
	slowtest.Mark(t)
	tr, dir, first := drawTraffic(3), t.TempDir(), importBeforeServing(t)
	lastDay := firstServedDay + servedDays - 1
	stopMS, endMS := startOfShopDay(firstServedDay+2)+dayMS/2, startOfShopDay(lastDay+1)
	early := traffic{
		pages:  slices.DeleteFunc(slices.Clone(tr.pages), func(p *served.Page) bool { return p.TimeMS >= stopMS }),
		posted: slices.DeleteFunc(slices.Clone(tr.posted), func(a served.Action) bool { return a.TimeMS >= stopMS }),
		own:    tr.own,
	}
	log := tr.writeLog(t, dir, 0, stopMS)
	ahead := first.mustAdd(t, tr.formatOwn(0, stopMS), servedOptions(log, lastDay))
	expectImpressions(t, "ahead of the logs", ahead, tr.judgeRows(stopMS))
	if again := ahead.mustAdd(t, "", servedOptions(log, lastDay)); again.Meta().Digest != ahead.Meta().Digest {
		t.Errorf("a repeated night changes the digest")
	}
	rest := tr.formatOwn(stopMS, endMS)
	expectImpressions(t, "after the servers have stopped", ahead.mustAdd(t, rest, servedOptions(log, lastDay)), early.judgeRows(endMS))

	log = tr.writeLog(t, dir, stopMS, endMS)
	whole := ahead.mustAdd(t, rest, servedOptions(log, lastDay))
	expectImpressions(t, "once the logs have arrived", whole, tr.judgeRows(endMS))
	expectImpressions(t, "after an empty day", whole.mustAdd(t, "", servedOptions(log, lastDay+1)), tr.judgeRows(endMS))
}

// TestServedAfterOwnImpressions: a shop has logged the same pages itself until it switches.
func TestServedAfterOwnImpressions(t *testing.T) {
	slowtest.Mark(t)
	tr, switchMS, endMS := drawTraffic(4), startOfShopDay(firstServedDay+1), startOfShopDay(firstServedDay+2)
	own, rows := "user,time,item,view,buy\n", int64(0)
	for p := range tr.judgeLabels(endMS) {
		for _, item := range p.Items {
			if rows++; p.TimeMS < switchMS {
				own += fmt.Sprintf("%s,%d,%s,0,0\n", p.User, p.TimeMS/1000, item)
			}
		}
	}
	var o importer.AddOptions
	o.Requests, o.Labels = put(t, "shown.csv", own), []string{"view", "buy"}
	s := importBeforeServing(t).mustAdd(t, "", o)
	log := tr.writeLog(t, t.TempDir(), 0, endMS)
	for night := range 2 {
		if s = s.mustAdd(t, "", servedOptions(log, firstServedDay+1)); s.Meta().Ranking.Impressions != rows {
			t.Errorf("night %d: %d impressions, want %d", night, s.Meta().Ranking.Impressions, rows)
		}
	}
}

func TestServedRefusals(t *testing.T) {
	slowtest.Mark(t)
	first, lastDay := importBeforeServing(t), firstServedDay+1
	log := drawTraffic(2).writeLog(t, t.TempDir(), 0, startOfShopDay(lastDay+1))
	withPages := first.mustAdd(t, "", servedOptions(log, lastDay))
	for want, change := range map[string]func(*importer.AddOptions, *shop){
		"want the option until":           func(o *importer.AddOptions, _ *shop) { o.Until = "" },
		"windows: want the labels":        func(o *importer.AddOptions, _ *shop) { o.Windows = nil },
		`"click" is no action type`:       func(o *importer.AddOptions, _ *shop) { o.Windows = []served.Window{{Label: "click", MS: 1000}} },
		"no request has sent this":        func(o *importer.AddOptions, _ *shop) { o.Numbers = []string{"cost"} },
		`a text in device, such as "ios"`: func(o *importer.AddOptions, _ *shop) { o.Numbers, o.Categories = []string{"device"}, nil },
		"has no pages":                    func(o *importer.AddOptions, _ *shop) { o.Served = traffic{}.writeLog(t, t.TempDir(), 0, 0) },
		"want a window for each of these": func(o *importer.AddOptions, s *shop) { o.Windows, *s = servedWindows[:1], withPages },
	} {
		o, s := servedOptions(log, lastDay), first
		change(&o, &s)
		if _, err := s.add(t, "", o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %q", err, want)
		}
	}
	files, err := filepath.Glob(filepath.Join(log.Dir, served.PagesDir, "*", "*"))
	mustWork(t, errors.Join(err, os.Truncate(files[0], 20)))
	if _, err := first.add(t, "", servedOptions(log, lastDay)); err == nil || !strings.Contains(err.Error(), filepath.Base(files[0])) {
		t.Errorf("a damaged file: %v; want its name", err)
	}
}
