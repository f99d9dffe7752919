//go:build !lean

package importer_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// listRewritten returns the dates whose impressions next does not share with the old data set.
func listRewritten(t *testing.T, old, next shop) (dates []string) {
	t.Helper()
	for _, day := range next.Meta().Ranking.Archive.Days {
		name := day.Parts[0].Impressions.Name
		now, err := os.Stat(filepath.Join(next.dir, name))
		noError(t, err)
		if before, err := os.Stat(filepath.Join(old.dir, name)); err != nil || !os.SameFile(before, now) {
			dates = append(dates, day.Date)
		}
	}
	return dates
}

func TestOnlyChangedDaysAreWritten(t *testing.T) {
	t.Parallel()
	first := importFirstDays(t)
	second := first.mustAddPages(t, pagelog.SelectDays(pageRows, 8, 9), importer.AddOptions{})
	late := pagelog.SelectDays(pageRows, 4, 5)[0]
	late.Page, late.TimeMS, late.Click = "late", late.TimeMS+1, false
	third := second.mustAddPages(t, []pagelog.Row{late}, importer.AddOptions{})
	last := third.mustAddPages(t, nil, importer.AddOptions{EraseUsers: pagelog.Write(t, "erased.txt", "v5-41\n")})
	for i, day := range []int{8, 4, 5} {
		sets := []shop{first, second, third, last}
		if got := listRewritten(t, sets[i], sets[i+1]); !slices.Equal(got, []string{pagelog.Date(day)}) {
			t.Errorf("addition %d has written %q; want only day %d", i+1, got, day)
		}
	}
	for _, s := range []shop{first, second, third} {
		noError(t, os.RemoveAll(s.dir))
	}
	if problems := dataset.Check(t.Context(), dataset.Dir(last.dir)); problems != nil {
		t.Errorf("without the data sets from which it has grown: %v", problems)
	}
	rows := append(pagelog.SelectDays(pageRows, 3, 9), late)
	expectRows(t, last.Dataset, slices.DeleteFunc(rows, func(r pagelog.Row) bool { return r.User == "v5-41" }))
}

func TestRowsGiveOneDigestInAnyOrder(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	later := pagelog.SelectDays(pageRows, 8, 12)
	first := importFirstDays(t).mustAdd(t, pagelog.FormatActions(later), importer.AddOptions{})
	add := func(s shop, rows []pagelog.Row) shop {
		shown := pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(rows))
		return s.mustAdd(t, "", importer.AddOptions{Options: importer.Options{Requests: shown}})
	}
	want := add(first, later).Meta()
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(later), func(i, j int) { later[i], later[j] = later[j], later[i] })
	s := first
	for some := range slices.Chunk(later, len(later)/3) {
		s = add(s, some)
	}
	if got := s.Meta(); got.Digest != want.Digest {
		t.Errorf("in three parts the impressions give\n%.3000s\nand at once\n%.3000s", fmt.Sprint(got.Ranking), fmt.Sprint(want.Ranking))
	}
}

func TestANewColumnIsMissingOnEarlierDays(t *testing.T) {
	t.Parallel()
	rows := pagelog.SelectDays(pageRows, 8, 9)
	shown := strings.Replace(strings.ReplaceAll(pagelog.FormatImpressions(rows), "\n", ",7\n"), ",7\n", ",stock\n", 1)
	s := importFirstDays(t).mustAddPages(t, rows, importer.AddOptions{
		Options: importer.Options{Requests: pagelog.Write(t, "shown.csv", shown), Numbers: []string{"stock"}},
	})
	stored := expectRows(t, s.Dataset, pagelog.SelectDays(pageRows, 3, 9))
	for _, row := range pagelog.SelectDays(pageRows, 3, 9) {
		if stock := stored[keyOf(row)].numbers[2]; math.IsNaN(float64(stock)) != (row.Day() < 8) || stock != 7 && row.Day() == 8 {
			t.Fatalf("%+v has the stock %g", row, stock)
		}
	}
}

func TestEachAdditionWarnsOfAColumnThatTheTrainingLacks(t *testing.T) {
	t.Parallel()
	s := importFirstDays(t)
	options := importer.Options{Numbers: []string{"stock"}, Categories: []string{"shelf"}, RankCut: pagelog.Date(7)}
	for day := 8; day < 10; day++ {
		rows := pagelog.SelectDays(pageRows, day, day+1)
		shown := strings.Replace(strings.ReplaceAll(pagelog.FormatImpressions(rows), "\n", ",7,top\n"), ",7,top\n", ",stock,shelf\n", 1)
		options.Requests = pagelog.Write(t, "shown.csv", shown)
		s = s.mustAddPages(t, rows, importer.AddOptions{Options: options})
		s.expectNote(t, "stock has no value")
		s.expectNote(t, "no value of shelf occurs")
		options.Numbers, options.Categories = nil, nil
	}
}

func TestLongRequestsAreSplit(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	long := make([]pagelog.Row, 2500)
	for i := range long {
		long[i] = pagelog.Row{User: "guest", Item: fmt.Sprint("x", i), Page: "all", TimeMS: pagelog.StartMS + 5*pagelog.DayMS + 1}
	}
	s := importFirstDays(t).mustAddPages(t, long, importer.AddOptions{})
	s.expectNote(t, "1 requests have more than 1000 items, up to 2500")
	expectRows(t, s.Dataset, append(long, pagelog.SelectDays(pageRows, 3, 8)...))
	for _, x := range openWindow(t, s.Dataset).examples {
		if n := len(x.Labels()); n > 50 {
			t.Errorf("a request has %d items", n)
		}
	}
}

func TestTheLastDayIsHeldOutOnce(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	trial := importFirstDays(t).mustAdd(t, "", importer.AddOptions{Options: importer.Options{RankCut: importer.CutLastDay}})
	if r := trial.Meta().Ranking; r.UntilMS-r.CutMS != pagelog.DayMS || r.UntilMS != r.Archive.Days[7].LastMS+1 {
		t.Errorf("the evaluation is from %d to %d; want the last 24 hours", r.CutMS, r.UntilMS)
	}
	if r := trial.mustAddPages(t, pagelog.SelectDays(pageRows, 8, 9), importer.AddOptions{}).Meta().Ranking; r.CutMS != r.UntilMS {
		t.Errorf("on the next day, the evaluation is from %d to %d; want none, as the import has asked", r.CutMS, r.UntilMS)
	}
}

func TestSplitRandomLabels(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	labels := []string{"click", "add to cart", "kind IN ('a', 'b,c')", "coalesce(x, [1, 2][1]) > 0 AS long", `"a,b" > 0`, "kind = ','"}
	for range 1000 {
		var want []string
		for range 1 + random.IntN(4) {
			want = append(want, labels[random.IntN(len(labels))])
		}
		list := strings.Join(want, ", "[:1+random.IntN(2)])
		if got := importer.SplitLabels(list); !slices.Equal(got, want) {
			t.Fatalf("%s is %q", list, got)
		}
	}
}

func TestWhereRemovesTheImpressionsOfItsUsers(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	o := pageOptions(t, pagelog.SelectDays(pageRows, 0, 8))
	o.RankCut, o.RankUntil, o.Where = importer.CutAtEnd, "", "user <> 'c1'"
	s := importShop(t, o)
	robot := pagelog.Row{User: "c1", Item: "i1", Page: "p", Click: true, TimeMS: pagelog.StartMS + 8*pagelog.DayMS + 1}
	s = s.mustAddPages(t, []pagelog.Row{robot}, importer.AddOptions{})
	s = s.mustAddPages(t, append(pagelog.SelectDays(pageRows, 8, 9), robot), importer.AddOptions{})
	expectRows(t, s.Dataset, slices.DeleteFunc(pagelog.SelectDays(pageRows, 3, 9), func(r pagelog.Row) bool { return r.User == "c1" }))
}

func TestADayWithoutItsLabelGetsAnObjection(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	s := importFirstDays(t)
	broken := pagelog.SelectDays(pagelog.Draw(2, 100), 8, 10)
	for i := range broken {
		broken[i].Click = broken[i].Click && broken[i].Day() == 8
	}
	_, err := s.addPages(t, broken, importer.AddOptions{})
	if found := objection.List(err); len(found) != 1 || found[0].Name != "vanished-label:click" || !strings.Contains(found[0].Reason, pagelog.Date(9)) {
		t.Errorf("the addition gives %v", err)
	}
	s.mustAddPages(t, broken[len(broken)-50:], importer.AddOptions{}) // none by chance
	s.mustAddPages(t, broken, importer.AddOptions{Options: importer.Options{Waivers: objection.OfFlags([]string{"vanished-label:click"})}})
}

// The condition removes all of the new day for c2, who is a customer like any other.
func TestWhereKeepsTheImpressionsOfKnownUsers(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	o := pageOptions(t, pagelog.SelectDays(pageRows, 0, 8))
	o.RankCut, o.RankUntil = importer.CutAtEnd, ""
	o.Where = fmt.Sprintf("user <> 'c2' OR CAST(time AS BIGINT) < %d", pagelog.StartMS+8*pagelog.DayMS)
	cancelled := pagelog.Row{User: "c2", Item: "i1", Page: "p", Click: true, TimeMS: pagelog.StartMS + 8*pagelog.DayMS + 1}
	s := importShop(t, o).mustAddPages(t, append(pagelog.SelectDays(pageRows, 8, 9), cancelled), importer.AddOptions{})
	expectRows(t, s.Dataset, append(pagelog.SelectDays(pageRows, 3, 9), cancelled))
}
