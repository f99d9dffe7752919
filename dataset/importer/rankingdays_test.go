//go:build !lean

package importer_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// importFirstDays imports the days before day 8. All impressions from day 3 on train.
func importFirstDays(t *testing.T) shop {
	t.Helper()
	o := pageOptions(t, pagelog.SelectDays(pageRows, 0, 8))
	o.RankCut, o.RankUntil = importer.CutAtEnd, ""
	return importShop(t, o)
}

// expectSameRows compares all that a ranker reads of two data sets' impressions.
func expectSameRows(t *testing.T, name string, got, want shop) {
	t.Helper()
	a, b := listStored(t, got.Dataset), listStored(t, want.Dataset)
	for key, row := range b {
		if len(a) != len(b) || fmt.Sprint(a[key]) != fmt.Sprint(row) {
			t.Fatalf("%s: %d impressions with %.500v; want %d with %.500v", name, len(a), fmt.Sprint(a[key]), len(b), fmt.Sprint(row))
		}
	}
}

func TestDaysGiveTheSameRequestsInAnyOrder(t *testing.T) {
	t.Parallel()
	first, none := importFirstDays(t), importer.AddOptions{}
	atOnce := first.mustAddPages(t, pagelog.SelectDays(pageRows, 8, 12), none)
	expectRows(t, atOnce.Dataset, pagelog.SelectDays(pageRows, 3, 12))
	was, now := first.Meta().Ranking, atOnce.Meta().Ranking
	if was.StartMS != now.StartMS {
		t.Errorf("the window begins at %d, and in the import at %d", now.StartMS, was.StartMS)
	}
	if now.CutMS != now.UntilMS || now.TrainRequests <= was.TrainRequests {
		t.Errorf("%d requests train up to %d, of those up to %d; want all", now.TrainRequests, now.CutMS, now.UntilMS)
	}
	s := first
	for _, day := range []int{8, 10, 11, 9} {
		s = s.mustAddPages(t, pagelog.SelectDays(pageRows, day, day+1), none)
	}
	expectSameRows(t, "a late day", s, atOnce)
	again := s.mustAddPages(t, pagelog.SelectDays(pageRows, 9, 11), none)
	if again.Meta().Digest != s.Meta().Digest {
		t.Error("days that are added twice change the digest")
	}
	again.expectNote(t, "0 of 600 impressions are used; left out: 600 that their request has already")
}

func TestTheEvaluationFollowsTheDays(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	o := pageOptions(t, pagelog.SelectDays(pageRows, 0, 10))
	o.RankUntil = pagelog.Date(9)
	s := importShop(t, o)
	if same := s.mustAddPages(t, nil, importer.AddOptions{}).Meta().Ranking; same.Impressions != s.Meta().Ranking.Impressions {
		t.Errorf("a day without impressions has changed the window to %+v", same)
	}
	s = s.mustAddPages(t, pagelog.SelectDays(pageRows, 10, 11), importer.AddOptions{})
	// with day 9, which waited outside
	expectRows(t, s.Dataset, pagelog.SelectDays(pageRows, 3, 11))
	if r := s.Meta().Ranking; r.UntilMS-r.CutMS != pagelog.DayMS {
		t.Errorf("the evaluation is from %d to %d; want one day, as in the import", r.CutMS, r.UntilMS)
	}
	s = s.mustAddPages(t, nil, importer.AddOptions{Options: importer.Options{RankCut: pagelog.Date(5)}})
	if r := s.Meta().Ranking; r.CutMS != pagelog.StartMS+5*pagelog.DayMS {
		t.Errorf("the cut is %d; want day 5", r.CutMS)
	}
}

func TestErasuresAndKeptDaysApplyToImpressions(t *testing.T) {
	t.Parallel()
	const customer, visitor = "c17", "v5-41"
	erase := importer.AddOptions{EraseUsers: pagelog.Write(t, "erased.txt", customer+"\n"+visitor+"\n")}
	s := importFirstDays(t).mustAddPages(t, nil, erase)
	s.expectNote(t, "; 0 ids are unknown")
	s = s.mustAddPages(t, pagelog.SelectDays(pageRows, 5, 12), importer.AddOptions{KeepDays: 6.5})
	kept := slices.DeleteFunc(slices.Clone(pageRows), func(r pagelog.Row) bool {
		return r.User == customer || r.User == visitor || r.TimeMS <= s.Meta().LastMS-13*pagelog.DayMS/2
	})
	expectRows(t, s.Dataset, kept)
	s.expectNote(t, "of erased users")
	meta, err := json.Marshal(s.Meta())
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{customer, visitor, "v1-31"} {
		asWord := regexp.MustCompile(`\b` + id + `\b`) // a digest may contain the same characters
		if _, found := s.ForRanker().FindUser(id); found || asWord.Match(meta) {
			t.Errorf("the data set still knows %s", id)
		}
	}
	// A shop that goes on without impressions must still be able to add its days.
	later := fmt.Sprintf("user,time,item\nc1,%d,i1\nc2,%d,i2\n", pagelog.StartMS+20*pagelog.DayMS+1, pagelog.StartMS+20*pagelog.DayMS+2)
	for day := 12; day < 20; day++ {
		for u := range 20 {
			later += fmt.Sprintf("c%d,%d,i3\n", u, pagelog.StartMS+int64(day)*pagelog.DayMS+int64(u+1)*3_000_000)
		}
	}
	s = s.mustAdd(t, later, importer.AddOptions{KeepDays: 3})
	log, err := impressions.Open(t.Context(), s.Dataset)
	noError(t, err)
	defer log.Close()
	if _, err := log.CountItems(t.Context(), 0); err != nil || s.Meta().Ranking.Requests != 0 {
		t.Errorf("%d requests are left, %v; want none, and counters", s.Meta().Ranking.Requests, err)
	}
}

func TestDailyRequests(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	s, folder := importFirstDays(t), t.TempDir()
	writeDay := func(day int, text string) {
		if err := os.WriteFile(filepath.Join(folder, pagelog.Date(day)+".csv"), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	formatDay := func(day int) string { return pagelog.FormatImpressions(pagelog.SelectDays(pageRows, day, day+1)) }
	for _, day := range []int{6, 7, 8, 10} {
		writeDay(day, formatDay(day))
	}
	s = s.mustAddPages(t, nil, importer.AddOptions{DailyRequests: folder, Until: pagelog.Date(10)})
	s.expectNote(t, "of impressions: 3 to add")
	s.expectNote(t, "1 days have no log, most recently "+pagelog.Date(9))
	next := importer.AddOptions{DailyRequests: folder, Until: pagelog.Date(11)}
	writeDay(11, strings.Replace(formatDay(11), "device", "platform", 1))
	for range 2 { // alone, and beside a day that has the column
		if _, err := s.addPages(t, nil, next); err == nil || !strings.Contains(err.Error(), pagelog.Date(11)+`.csv: column "device" is missing`) {
			t.Errorf("a day without a column gives %v", err)
		}
		writeDay(9, formatDay(9))
	}
	writeDay(11, strings.ReplaceAll(formatDay(11), "\n", ",new\n"))
	s = s.mustAddPages(t, nil, next)
	s.expectNote(t, "unused: columns of the impressions: new;")
	expectRows(t, s.Dataset, pagelog.SelectDays(pageRows, 3, 12))
	writeDay(10, strings.Replace(formatDay(10), ",ios\n", ",iOS\n", 1))
	if _, err := s.addPages(t, nil, next); err == nil || !strings.Contains(err.Error(), "objection corrected-log:impressions/"+pagelog.Date(10)) {
		t.Errorf("a day with a changed row gives %v", err)
	}
	writeDay(10, formatDay(10))
	writeDay(12, "")
	next.Until = pagelog.Date(12)
	if empty := s.mustAddPages(t, nil, next); empty.Meta().Digest != s.Meta().Digest {
		t.Error("a day without impressions changes the digest")
	}
	next.Numbers = []string{"cost"}
	if _, err := s.addPages(t, nil, next); err == nil || !strings.Contains(err.Error(), `numbers "cost": the data set lacks this column`) {
		t.Errorf("a new feature without an impression gives %v", err)
	}
}

func TestFirstImpressionsOnALaterDay(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	o := pageOptions(t, pagelog.SelectDays(pageRows, 0, 4))
	o.Requests, o.Cut = "", importer.CutAtEnd
	s := importShop(t, o).mustAdd(t, pagelog.FormatActions(pagelog.SelectDays(pageRows, 4, 6)), importer.AddOptions{})
	s = s.mustAddPages(t, pageRows, importer.AddOptions{Options: importer.Options{Labels: o.Labels, Numbers: o.Numbers, Categories: o.Categories}})
	r := s.Meta().Ranking
	expectRows(t, s.Dataset, slices.DeleteFunc(slices.Clone(pageRows), func(row pagelog.Row) bool { return row.TimeMS < r.StartMS }))
	if day := (pagelog.Row{TimeMS: r.StartMS}).Day(); day != 3 || len(r.Features.Numbers[0].Edges) != 9 || r.TrainRequests == 0 {
		t.Errorf("the window begins on day %d: %+v; want the end of the import, and an encoding", day, r)
	}
}

func TestFeaturesOfAnEmptyTableOfImpressionsAreReported(t *testing.T) {
	t.Parallel()
	o := pageOptions(t, pagelog.SelectDays(pageRows, 0, 4))
	o.Requests, o.Cut = "", importer.CutAtEnd
	empty := importer.Options{Requests: pagelog.Write(t, "shown.csv", pagelog.FormatImpressions(nil)), Labels: o.Labels, Numbers: o.Numbers}
	importShop(t, o).mustAdd(t, "", importer.AddOptions{Options: empty}).expectNote(t, "are not stored")
}

// countingEmbedder embeds a history as its length and its last time, and counts the histories.
type countingEmbedder struct {
	items     int
	histories *int
}

func (countingEmbedder) Close() error { return nil }

func (e countingEmbedder) EmbedItems(context.Context) ([]float32, error) {
	return make([]float32, 2*e.items), nil
}

func (e countingEmbedder) EmbedHistories(_ context.Context, histories []dataset.Sequence) (rows []float32, _ error) {
	for _, h := range histories {
		*e.histories++
		rows = append(rows, float32(len(h.Item)), float32((h.TimeMS[len(h.TimeMS)-1]-pagelog.StartMS)/1000))
	}
	return rows, nil
}

// A night embeds only the users whose input is new, and gets what a computation of all would give.
func TestOnlyChangedUsersAreEmbedded(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	first := importFirstDays(t)
	histories := 0
	embed := importer.AddOptions{OpenEmbedder: func(_ context.Context, rankers *dataset.Dataset, _ []byte) (impressions.Embedder, error) {
		return countingEmbedder{rankers.Meta().Items, &histories}, nil
	}}
	s, source := shop{dir: t.TempDir()}, impressions.Continue(first.Dataset)
	source.Added, source.OpenEmbedder = &impressions.Representation{Name: "model", Model: []byte("file")}, embed.OpenEmbedder
	_, err := impressions.Rewrite(t.Context(), s.dir, t.TempDir(), source)
	noError(t, err)
	log, err := impressions.Open(t.Context(), s.mustAddPages(t, pagelog.SelectDays(pageRows, 8, 9), importer.AddOptions{}).Dataset)
	noError(t, err)
	defer log.Close()
	packer, err := log.NewPacker(&dataset.Encoding{}, 0, nil)
	noError(t, err)
	if _, err := log.NewReader(packer, "model"); err == nil || !strings.Contains(err.Error(), "add-vectors") {
		t.Errorf("a ranker trains on vectors that nothing has computed: %v", err)
	}
	atOnce := s.mustAddPages(t, pagelog.SelectDays(pageRows, 8, 12), embed)
	for _, day := range []int{8, 10, 9, 11} {
		histories = 0
		s = s.mustAddPages(t, pagelog.SelectDays(pageRows, day, day+1), embed)
	}
	if histories == 0 || histories > 30 {
		t.Errorf("the last night has embedded %d histories; want at most those of its 30 customers", histories)
	}
	expectSameRows(t, "night by night", s, atOnce)
}
