//go:build !lean

package importer_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// halfDays returns the times of two actions an hour, with hours from 1 to 12 and no AM or PM.
func halfDays() string {
	text := header
	for k := range 120 {
		text += fmt.Sprintf("c%d,2024-01-%02d %02d:%02d,s%d\n", k%8, k/48+1, k/2%12+1, k%2*30, k%5)
	}
	return text
}

// TestTimesOfPeople imports times as people, spreadsheets and other languages write them. want is a
// line of the import or of its error.
func TestTimesOfPeople(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	german := header + shopLog("c%d,%s,s%d", "02.01.2006 15:04")
	for _, c := range []struct {
		name, text string
		change     func(*importer.Options)
		want       string
	}{
		{"summer time", header + shopLog("c%d,%s,s%d", "2006-01-02 15:04 CEST"), nil, "from 2023-12-31T22:00:00Z"},
		{"summer time in a format", header + shopLog("c%d,%s,s%d", "Mon Jan 02 15:04:05 CEST 2006"), func(o *importer.Options) { o.TimeFormat = "%a %b %d %H:%M:%S %Z %Y" }, "from 2023-12-31T22:00:00Z"},
		{"letters with several meanings", header + shopLog("c%d,%s,s%d", "2006-01-02 15:04 CST"), nil, `the time zone "CST" has several meanings: want its offset`},
		{"letters that others explain", header + shopLog("c%d,%s,s%d", "2006-01-02 15:04 BST") + "c1,2024-01-05 12:00 GMT,s1\n", nil, "from 2023-12-31T23:00:00Z"},
		{".NET", header + "a,638396640000000000,x\na,638400096000000000,x\n", nil, "from 2024-01-01T00:00:00Z to 2024-01-05T00:00:00Z"},
		{"Windows", header + "a,133485408000000000,x\na,133488864000000000,x\n", nil, "from 2024-01-01T00:00:00Z to 2024-01-05T00:00:00Z"},
		{"Excel", header + "a,45292,x\na,45296.5,x\n", nil, "from 2024-01-01T00:00:00Z to 2024-01-05T12:00:00Z"},
		{"Apple", header + "a,725760000,x\na,726105600,x\n", nil, "are these numbers since 2001"},
		{"years of two digits", header + shopLog("c%d,%s,s%d", "01/02/06"), func(o *importer.Options) { o.TimeFormat = "%m/%d/%Y" }, "%y is for years of two digits"},
		{"and with hours", header + shopLog("c%d,%s,s%d", "01/02/06 15h"), func(o *importer.Options) { o.TimeFormat = "%m/%d/%Y %Hh" }, "the log is from 0024-01-11: want %y"},
		{"minutes for months", german, func(o *importer.Options) { o.TimeFormat = "%d.%M.%Y" }, "it has minutes (%M) without hours"},
		{"no AM and PM", halfDays(), nil, "no hour of 120 rows is after 12"},
		{"and a time zone", halfDays(), func(o *importer.Options) { o.Time = "timezone('Europe/Paris', ts)" }, "no hour of 120 rows is after 12"},
		{"a German date compared", german, func(o *importer.Options) { o.Where = "ts >= '2024-01-11'" }, "from 2024-01-11T00:00:00Z"},
		{"a function of a German date", german, func(o *importer.Options) { o.Where = "day(ts) > 12" }, "rows: 16 read"},
		{"a German date as text", german, func(o *importer.Options) { o.Where = "ts <> '01.01.2024 12:00' AND ts LIKE '%2024%'" }, "rows: 39 read"},
		{"a date that may be another", header + "a,01/02/2024,x\na,03/02/2024,x\n", func(o *importer.Options) { o.Where = "ts > '2024-01-01'" }, "choose with the option time-format"},
		{"day and time in two columns", "customer,day,clock,sku\n" + shopLog("c%d,%s,s%d", "2006-01-02,15:04"), func(o *importer.Options) { o.Time = "day || ' ' || clock" }, "to 2024-01-20T12:00:00Z"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var said strings.Builder
			o := importer.Options{Sources: []string{put(t, "log.csv", c.text)}, Out: filepath.Join(t.TempDir(), "d"), Now: now, User: "customer", Time: "ts", Item: "sku", Threads: 1}
			o.Log = func(line string) { fmt.Fprintln(&said, line) }
			if c.change != nil {
				c.change(&o)
			}
			if _, err := importer.Import(t.Context(), o); err != nil {
				fmt.Fprintln(&said, err)
			}
			if !strings.Contains(said.String(), c.want) {
				t.Errorf("said\n%s\nwant %q", said.String(), c.want)
			}
		})
	}
}

// TestCataloguesOfPeople compares the log with a table of items that another program wrote.
func TestCataloguesOfPeople(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for _, c := range []struct{ name, items, csv, text, want string }{
		{"another case", "sku,title\nS0,Tea\ns1,Cup\n", "", "Tea", `1 items have another spelling in the table of items, such as "S0" for "s0"`},
		{"no row", "sku,title\ns0,Tea\nx1,Cup\n", "", "Tea", `4 of 5 items have no row in the table of items, such as "s1"`},
		{"two languages", "sku,title\ns0,Tea\ns0,Tee\n", "", "Tea", `1 of 5 items have several rows with different texts, such as "s0"`},
		{"two spellings of an interest", "sku,title,shelf\ns0,Tea,Drinks\ns1,Cup,drinks\n", "", "Tea", `interests "Drinks" and "drinks" may be the same one`},
		{"an empty text", "sku,title\ns0,\ns0,Tee\n", "", "Tee", "with texts: 1"},
		{"Excel in Western Europe", "sku,title\ns0,10 \x80\n", "encoding='cp1252'", "10 €", "with texts: 1"},
		{"Excel in Central Europe", "sku,title\ns0,\xb3\xb9ka\n", "encoding='windows-1250'", "łąka", "with texts: 1"},
		{"UTF-8 beside another encoding", "sku,title\ns0,10 €\n", "encoding='latin-1'", "10 €", "with texts: 1"},
	} {
		var said strings.Builder
		o := importer.Options{Sources: []string{put(t, "log.csv", header+shopLog("c%d,%s,s%d", "unix"))}, Out: filepath.Join(t.TempDir(), "d"), Now: now, User: "customer", Time: "ts", Item: "sku", Threads: 1}
		o.Items, o.ItemText, o.CSV = put(t, "items.csv", c.items), []string{"title"}, c.csv
		if strings.Contains(c.items, "shelf") {
			o.Interest = "shelf"
		}
		o.Log = func(line string) { fmt.Fprintln(&said, line) }
		if _, text, _ := imported(t, o).Item(0); text != c.text || !strings.Contains(said.String(), c.want) {
			t.Errorf("%s: text %q, want %q; said\n%s\nwant %q", c.name, text, c.text, said.String(), c.want)
		}
	}
}
