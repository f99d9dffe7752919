//go:build !lean

package importer_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

func nameDay(day int) string { return time.UnixMilli(startOfDayMS(day)).UTC().Format(time.DateOnly) }

func (s shop) expectNote(t *testing.T, text string) {
	t.Helper()
	if notes := strings.Join(s.Meta().Import, "\n"); !strings.Contains(notes, text) {
		t.Errorf("expected %q among the notes:\n%s", text, notes)
	}
}

// Logs come late, grow, or are empty. The judge adds all rows at once.
func TestNoDailyLogIsSkipped(t *testing.T) {
	slowtest.Mark(t)
	options := shopOptions(t, shopRows(0, 8))
	options.Cut = importer.CutAtEnd
	first := importShop(t, options)
	rest := shopRow("c1", 7, "s1", "buy")
	expected := first.mustAdd(t, shopHeader+rest+shopRows(8, 12), importer.AddOptions{}).actions()
	for _, query := range []string{"", `SELECT "user", time, item, kind AS action, secs AS duration, page AS surface FROM src1`} {
		logs := t.TempDir()
		write := func(day int, ending, text string) {
			if err := os.WriteFile(filepath.Join(logs, nameDay(day)+ending), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		until := func(day int) importer.AddOptions {
			return importer.AddOptions{DailyLogs: logs, Until: nameDay(day), Options: importer.Options{SQL: query}}
		}
		write(6, ".csv", "before,the\nimport,ended")
		write(7, ".csv", shopHeader+rest)
		write(9, ".csv", shopHeader+shopRows(9, 10))
		write(9, "-app.json", "[]")
		write(10, ".csv", "")
		write(11, ".csv", shopHeader+shopRows(11, 12))
		s := first.mustAdd(t, "", until(10))
		s.expectNote(t, "1 days have no log, most recently "+nameDay(8))
		s = s.mustAdd(t, "", importer.AddOptions{RetireItems: put(t, "ids", "s1")})
		write(8, ".csv", shopHeader+shopRows(8, 9))
		write(10, ".csv", shopHeader+shopRows(10, 11))
		s = s.mustAdd(t, "", until(11))
		s.expectNote(t, "logs: 3 to add")
		s = s.mustAdd(t, "", until(11))
		s.expectNote(t, "logs: 0 to add")
		if !slices.Equal(s.actions(), expected) {
			t.Errorf("with the query %q: %d actions; expected %d", query, len(s.actions()), len(expected))
		}
		if _, err := s.add(t, "", until(12)); err == nil || !strings.Contains(err.Error(), "has no new log") {
			t.Errorf("a night without a log: %v", err)
		}
	}
}

// The folder also holds the days that were imported, in a form that is no exact duplicate.
func TestFirstNightBeginsWhereTheDataEnds(t *testing.T) {
	slowtest.Mark(t)
	logs := t.TempDir()
	write := func(day int, rows string) {
		if err := os.WriteFile(filepath.Join(logs, nameDay(day)+".csv"), []byte(shopHeader+rows), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for day := range 32 {
		write(day, shopRow("c1", day, "s1", "buy"))
	}
	night := importer.AddOptions{DailyLogs: logs, Until: nameDay(31)}
	var imported shop
	for _, wrongClocks := range []int{0, 1, 10} {
		rows := shopRows(0, 30)
		for user := range wrongClocks {
			rows += shopRow(fmt.Sprint("c", user), 33+user, "s1", "buy")
		}
		imported = importShop(t, shopOptions(t, rows))
		imported.mustAdd(t, "", night).expectNote(t, "logs: 3 to add: "+nameDay(29))
	}
	night.FirstDay = nameDay(30)
	s := imported.mustAdd(t, "", night)
	s.expectNote(t, "logs: 2 to add: "+nameDay(30))
	write(30, shopRow("c1", 30, "s1", "view"))
	s.expectCorrection(t, night, "actions/"+nameDay(30)+".csv", 1)
}

func TestFirstNightFillsAGapAfterTheCut(t *testing.T) {
	slowtest.Mark(t)
	logs := t.TempDir()
	for _, day := range []int{21, 24, 27, 29, 30} {
		if err := os.WriteFile(filepath.Join(logs, nameDay(day)+".csv"), []byte(shopHeader+shopRows(day, day+1)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	options := shopOptions(t, shopRows(0, 23)+shopRows(26, 30))
	options.Cut = nameDay(20)
	s := importShop(t, options).mustAdd(t, "", importer.AddOptions{DailyLogs: logs, Until: nameDay(30)})
	s.expectNote(t, "logs: 3 to add: "+nameDay(24)+".csv "+nameDay(29))
}

func TestDroppedInterestsAreNoted(t *testing.T) {
	o := shopOptions(t, shopRows(0, 8))
	o.Items = put(t, "items.csv", "item,title,shelf\ns1,tea,drinks\ns1,tea,sale\ns2,beer,drinks\ns2,ale,drinks\n")
	o.Interest = "shelf"
	const note = `1 items have rows with different interests, and keep only one: "s1" keeps "drinks"`
	s := importShop(t, o)
	s.expectNote(t, note)
	s.mustAdd(t, "", importer.AddOptions{}).expectNote(t, note)
}

func TestCorrectedLogOfTheSameSize(t *testing.T) {
	options := shopOptions(t, shopRows(0, 8))
	options.Cut = importer.CutAtEnd
	first := importShop(t, options)
	night := importer.AddOptions{DailyLogs: t.TempDir(), Until: nameDay(8)}
	write := func(item string) {
		if err := os.WriteFile(filepath.Join(night.DailyLogs, nameDay(8)+".csv"), []byte(shopHeader+shopRow("c1", 8, item, "buy")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("s1")
	s := first.mustAdd(t, "", night)
	write("s1") // only its time changes
	s.mustAdd(t, "", night).expectNote(t, "logs: 0 to add")
	write("s2")
	s.expectCorrection(t, night, "actions/"+nameDay(8)+".csv", 1)

	again, earlier, growth := s.Meta(), s.Meta(), *s.Meta().Growth
	growth.Files = slices.DeleteFunc(slices.Clone(growth.Files), func(f dataset.File) bool { return strings.HasSuffix(f.Name, dataset.HashesName) })
	earlier.Growth = &growth
	if !again.Repeats(&earlier) || earlier.Repeats(&again) {
		t.Error("want an addition to repeat one without hashes, but not the other way round")
	}
}
