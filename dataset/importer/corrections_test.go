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

	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

func writeText(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o666); err != nil {
		t.Fatal(err)
	}
}

// expectObjection returns the only objection of an error.
func expectObjection(t *testing.T, err error, name string) objection.Objection {
	t.Helper()
	found := objection.List(err)
	if len(found) != 1 || found[0].Name != name {
		t.Fatalf("got %v; want the objection %s", err, name)
	}
	return found[0]
}

func (s shop) expectCorrection(t *testing.T, night importer.AddOptions, log string, lost int) {
	t.Helper()
	_, err := s.add(t, "", night)
	if o := expectObjection(t, err, "corrected-log:"+log); !strings.Contains(o.Reason, fmt.Sprintf("changed %d rows", lost)) {
		t.Errorf("%s; want %d rows", o.Reason, lost)
	}
}

// warehouse has daily logs of the shop, from day 8 on.
type warehouse struct {
	*testing.T
	first shop
	night importer.AddOptions
}

func newWarehouse(t *testing.T, lastDay int) warehouse {
	o := shopOptions(t, shopRows(0, 8))
	o.Cut = importer.CutAtEnd
	return warehouse{t, importShop(t, o), importer.AddOptions{DailyLogs: t.TempDir(), Until: nameDay(lastDay)}}
}

func (w warehouse) writeDay(day int, rows []string) {
	writeText(w.T, filepath.Join(w.night.DailyLogs, nameDay(day)+".csv"), shopHeader+strings.Join(rows, ""))
}

func listShopRows(day int) []string { return slices.Collect(strings.Lines(shopRows(day, day+1))) }

// Each night the warehouse writes three logs again, in another order and with other titles, which
// are no part of an action. The judge is a set of the rows.
func TestOnlyLostRowsGetAnObjection(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	w, random := newWarehouse(t, 10), rand.New(rand.NewPCG(3, 4))
	days := [][]string{listShopRows(8), listShopRows(9), listShopRows(10)}
	var logged [3][]string
	s := w.first
	for night := range 3 {
		for d, rows := range days {
			logged[d] = slices.Clone(rows[:20*(night+1)])
			random.Shuffle(len(logged[d]), func(i, j int) { logged[d][i], logged[d][j] = logged[d][j], logged[d][i] })
		}
		logged[night%2] = append(logged[night%2], logged[2][0]) // it moves to another day's log
		logged[2] = logged[2][1:]
		for d, rows := range logged {
			w.writeDay(8+d, []string{strings.ReplaceAll(strings.Join(rows, ""), "number", fmt.Sprint("edition", night))})
		}
		s = s.mustAdd(t, "", w.night)
		if notes := strings.Join(s.Meta().Import, "\n"); night > 0 && strings.Contains(notes, "warning") {
			t.Errorf("late rows cause a warning:\n%s", notes)
		}
	}
	if want := w.first.mustAdd(t, shopHeader+shopRows(8, 11), importer.AddOptions{}).actions(); !slices.Equal(s.actions(), want) {
		t.Errorf("%d actions; want %d", len(s.actions()), len(want))
	}

	lost := 1 + random.IntN(9)
	w.writeDay(9, append(logged[1][lost:], shopRow("c1", 9, "s1", "buy")))
	s.expectCorrection(t, w.night, "actions/"+nameDay(9)+".csv", lost)
	waived := w.night
	waived.Waivers = objection.OfFlags([]string{"corrected-log:actions/" + nameDay(9) + ".csv"})
	s = s.mustAdd(t, "", waived)
	w.writeDay(9, append(logged[1][lost:], shopRow("c1", 9, "s1", "buy"), shopRow("c2", 9, "s1", "buy")))
	s.mustAdd(t, "", w.night).expectNote(t, "logs: 1 to add")
}

func countRowHashes(s shop) (rows int) {
	for _, f := range new(s.Meta()).ListRowHashes() {
		rows += int(f.Size / 8)
	}
	return rows
}

// Whoever erases a user also deletes the user's rows from the logs, on the same day or later.
func TestScrubbingAnErasedUserIsNoCorrection(t *testing.T) {
	t.Parallel()
	w := newWarehouse(t, 9)
	user, _, _ := strings.Cut(listShopRows(8)[0], ",")
	var scrubbed [2][]string
	for d := range scrubbed {
		w.writeDay(8+d, append(listShopRows(8+d), shopRow(user, 8+d, "s1", "buy")))
		scrubbed[d] = slices.DeleteFunc(listShopRows(8+d), func(row string) bool { return strings.HasPrefix(row, user+",") })
	}
	s := w.first.mustAdd(t, "", w.night)
	w.writeDay(8, scrubbed[0])
	erasing := w.night
	erasing.EraseUsers = put(t, "ids", user)
	s = s.mustAdd(t, "", erasing)
	if got, want := countRowHashes(s), len(scrubbed[0])+len(scrubbed[1]); got != want {
		t.Errorf("%d rows have a hash; want only the %d of other users", got, want)
	}
	w.writeDay(9, scrubbed[1])
	s.mustAdd(t, "", w.night).expectNote(t, "logs: 1 to add")
}

// withoutRowHashes returns the data set as 0.13 would have written it.
func (s shop) withoutRowHashes(t *testing.T) shop {
	t.Helper()
	m := s.Meta()
	growth := *m.Growth
	growth.Files = slices.DeleteFunc(slices.Clone(growth.Files), func(f dataset.File) bool { return strings.Contains(f.Name, "/rows/") })
	m.Growth = &growth
	text, err := json.Marshal(m)
	wantError(t, err, "")
	writeText(t, filepath.Join(s.dir, dataset.MetaName), string(text))
	if !new(s.Meta()).Repeats(&m) {
		t.Error("an addition does not repeat one without hashes of rows")
	}
	return s
}

func TestLogsWithoutRowHashesGetThem(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	w := newWarehouse(t, 9)
	w.writeDay(8, listShopRows(8))
	w.writeDay(9, listShopRows(9)[:30])
	s := w.first.mustAdd(t, "", w.night).withoutRowHashes(t)
	w.writeDay(9, listShopRows(9))
	s = s.mustAdd(t, "", w.night)
	s.expectNote(t, "without a record of their earlier rows: "+nameDay(9))
	w.writeDay(8, listShopRows(8)[2:])
	s.expectCorrection(t, w.night, "actions/"+nameDay(8)+".csv", 2)
}

func TestRowHashesExpireAndReachAStore(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	w := newWarehouse(t, 13)
	for day := 8; day <= 13; day++ {
		w.writeDay(day, listShopRows(day))
	}
	old, store := w.first.mustAdd(t, "", w.night), mem.New()
	m, err := importer.WriteToStore(t.Context(), store, dataset.Dir(old.dir), func(dir string) (dataset.Meta, error) {
		o := w.night
		o.Out, o.Now, o.LeavesShared, o.KeepDays = dir, now, true, 2
		return importer.Add(t.Context(), dataset.Dir(old.dir), o)
	})
	wantError(t, err, "")
	if problems := dataset.Check(t.Context(), store); len(problems) > 0 {
		t.Error(problems)
	}
	if files := m.ListRowHashes(); len(files) != 4 || !strings.Contains(files[0].Name, nameDay(10)) {
		t.Errorf("the hashes are %v; want the files from %s on", files, nameDay(10))
	}
}

func TestCorrectedImpressions(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	night := importer.AddOptions{DailyRequests: t.TempDir(), Until: pagelog.Date(11), FirstDay: pagelog.Date(10)}
	path, day := filepath.Join(night.DailyRequests, pagelog.Date(10)+".csv"), pagelog.SelectDays(pageRows, 10, 11)
	clicked := slices.IndexFunc(day, func(r pagelog.Row) bool { return r.Click })
	write := func(change func(rows []pagelog.Row) []pagelog.Row) {
		writeText(t, path, pagelog.FormatImpressions(change(slices.Clone(day))))
	}
	withoutClick := func(rows []pagelog.Row) []pagelog.Row { rows[clicked].Click = false; return rows }
	writeText(t, filepath.Join(night.DailyRequests, pagelog.Date(11)+".csv"), pagelog.FormatImpressions(pagelog.SelectDays(pageRows, 11, 12)))
	write(func(rows []pagelog.Row) []pagelog.Row { return withoutClick(rows)[:len(rows)-5] })
	s := importShop(t, pageOptions(t, pagelog.SelectDays(pageRows, 0, 10))).mustAdd(t, "", night)

	write(func(rows []pagelog.Row) []pagelog.Row { return rows }) // a late label, and a late page
	s = s.mustAdd(t, "", night)
	expectRows(t, s.Dataset, pagelog.SelectDays(pageRows, 3, 12))
	for _, change := range []func([]pagelog.Row) []pagelog.Row{
		withoutClick,
		func(rows []pagelog.Row) []pagelog.Row { return rows[:len(rows)-1] },
		func(rows []pagelog.Row) []pagelog.Row { rows[0].Price = "99"; return rows },
		func(rows []pagelog.Row) []pagelog.Row { rows[0].Device = "tv"; return rows },
	} {
		write(change)
		s.expectCorrection(t, night, "impressions/"+pagelog.Date(10)+".csv", 1)
	}

	// The warehouse fills a new column in on the old days too.
	text := strings.ReplaceAll(pagelog.FormatImpressions(day), "\n", ",7\n")
	writeText(t, path, strings.Replace(text, ",7\n", ",rating\n", 1))
	night.Numbers = []string{"rating"}
	s.mustAdd(t, "", night).expectNote(t, "1 to add")
}
