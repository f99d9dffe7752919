//go:build !lean

package importer_test

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// shopLog returns a log of 40 actions, two a day from 2024-01-01 on. The format gets the number of
// the user, the time and the number of the item.
func shopLog(format, timeFormat string) string {
	var b strings.Builder
	for k := range 40 {
		at := time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(k) * 12 * time.Hour)
		text := at.Format(timeFormat)
		if timeFormat == "unix" {
			text = fmt.Sprint(at.Unix())
		}
		fmt.Fprintf(&b, format+"\n", k%8, text, k*7%5)
	}
	return b.String()
}

const header = "customer,ts,sku\n"

// replaceLine changes a line of a text. The first line is 1.
func replaceLine(text string, line int, by string) string {
	lines := strings.Split(text, "\n")
	lines[line-1] = by
	return strings.Join(lines, "\n")
}

// TestLogs imports logs as programs write them. want is a line of the import or of its error.
func TestLogs(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	unix := header + shopLog("c%d,%s,s%d", "unix")
	ambiguous := header + "a,01/02/2024,x\na,03/02/2024,x\n"
	for _, c := range []struct {
		name, file, text string
		change           func(*importer.Options)
		want             string
	}{
		{"German dates", "log.csv", header + shopLog("c%d,%s,s%d", "02.01.2006 15:04"), nil, "read as %d.%m.%Y with an optional time of day; UTC"},
		{"US dates", "log.csv", header + shopLog("c%d,%s,s%d", "1/2/06 3:04 PM"), nil, "read as %m/%d/%y with an optional time of day; UTC"},
		{"dates of a web server", "log.csv", header + shopLog("c%d,%s,s%d", "02/Jan/2006:15:04:05 +0000"), nil, "from 2024-01-01T00:00:00Z to 2024-01-20T12:00:00Z"},
		{"dates without separators", "log.csv", header + shopLog("c%d,%s,s%d", "20060102"), nil, "read as %Y%m%d"},
		{"ambiguous dates", "log.csv", ambiguous, nil, `"01/02/2024" is 1 February 2024 with the format %d/%m/%Y, and 2 January 2024 with the format %m/%d/%Y`},
		{"chosen format", "log.csv", ambiguous, func(o *importer.Options) { o.TimeFormat = "%m/%d/%Y" }, "from 2024-01-02T00:00:00Z to 2024-03-02T00:00:00Z"},
		{"wrong format", "log.csv", unix, func(o *importer.Options) { o.TimeFormat = "%Q" }, `time-format "%Q"`},
		{"two units", "log.csv", replaceLine(unix, 7, "c1,1704067200000,s1"), nil, `1 of 40 rows have a time that cannot be read, such as "1704067200000" in log.csv line 7`},
		{"half of the rows in another format", "log.csv", unix + shopLog("c%d,%s,s%d", time.DateOnly), nil, "the rows have several formats: s fits 40 of 80 rows"},
		{"a header in the middle", "log.csv", replaceLine(unix, 9, "customer,ts,sku"), nil, `such as "ts" in log.csv line 9`},
		{"a row of 1970", "log.csv", header + "x,1970-01-01,s1\n" + shopLog("c%d,%s,s%d", time.DateOnly), nil, "1 rows are more than 20 years from 2024-01-10"},
		{"null as a user", "log.csv", replaceLine(unix, 5, `\N,1704067200,s1`), nil, `user: 1 of 40 rows have no user, such as "\\N" in log.csv line 5`},
		{"null as an item", "log.csv", replaceLine(unix, 5, `c1,1704067200,NaN`), nil, `item: 1 of 40 rows have no item, such as "NaN" in log.csv line 5`},
		{"a comma too many", "log.csv", replaceLine(unix, 6, "c1,1704067200,s1,x"), nil, "log.csv line 6: Expected Number of Columns: 3 Found: 4"},
		{"faults left out", "log.csv", replaceLine(replaceLine(replaceLine(unix, 6, "c1,1704067200,s1,x"), 8, "c1,soon,s1"), 9, "null,1704067200,s1"),
			func(o *importer.Options) { o.SkipBad = true }, "left out: 1 broken lines, 1 with no user, 1 with a time that cannot be read"},
		{"a guest", "log.csv", header + strings.ReplaceAll(shopLog("c%d,%s,s%d", "unix"), "c1,", "guest,") + strings.ReplaceAll(shopLog("guest,%[2]s,s9%[3]d", "unix"), "c1,", ""), nil, `is "guest" a user?`},
		{"semicolons, a byte order mark and CRLF", "log.csv", "\ufeff" + strings.NewReplacer(",", ";", "\n", "\r\n").Replace(unix), nil, "rows: 40 read"},
		{"decimal commas", "log.csv", "customer;ts;sku;secs\n" + shopLog("c%d;%s;s%d;3,5", "unix"), func(o *importer.Options) { o.Duration = "secs" }, `such as "3,5" in log.csv line 2: want seconds; for a decimal comma`},
		{"a missing column", "log.csv", unix, func(o *importer.Options) { o.User = "" }, `user "user": there is no such column; the columns are: customer, ts, sku`},
		{"SQL's user", "log.csv", unix, func(o *importer.Options) { o.User = "lower(user)" }, `there is no column "user"`},
		{"keywords as names", "log.csv", "select,order,group\n" + shopLog("c%d,%s,s%d", "unix"), func(o *importer.Options) { o.User, o.Time, o.Item = "select", "order", "group" }, "rows: 40 read"},
		{"broken JSON", "log.jsonl", shopLog(`{"customer":%d,"ts":%s,"sku":"%d"}`, "unix") + "{\"customer\":\n", nil, "log.jsonl line 41 is not JSON"},
		{"a missing field", "log.jsonl", shopLog(`{"customer":%d,"ts":%s,"sku":"%d"}`, "unix") + `{"ts":1704067200,"sku":"1"}`, nil, "user: 1 of 41 rows have no user"},
		{"nested fields", "log.jsonl", shopLog(`{"who":{"id":"0%d"},"ts":%s,"sku":"%d"}`, "unix"), func(o *importer.Options) { o.User = "who.id" }, "users: 8"},
		{"large letters", "LOG.CSV.GZ", unix, nil, "rows: 40 read"},
		{"a name like a pattern", "log[1].csv", unix, nil, "rows: 40 read"},
		{"two-digit years", "log.csv", header + shopLog("c%d,%s,s%d", "02.01.06"), nil, "read as %d.%m.%y"},
		{"minutes without separators", "log.csv", header + shopLog("c%d,%s,s%d", "200601021504"), nil, "from 2024-01-01T00:00:00Z to 2024-01-20T12:00:00Z"},
		{"a column twice", "log.csv", "customer,ts,sku,sku\n" + shopLog("c%d,%s,s%d,x", "unix"), nil, `the columns are: customer, ts, sku (column 3), sku (column 4)`},
		{"a column twice, unused", "log.csv", "customer,ts,sku,Price,price\n" + shopLog("c%d,%s,s%d,1,2", "unix"), nil, "rows: 40 read"},
		{"a name of two lines", "log.csv", "customer,ts,sku,\"price\nin EUR\"\n" + shopLog("c%d,%s,s%d,5", "unix"), nil, "rows: 40 read"},
		{"names without header", "log.csv", shopLog("c%d,%s,s%d", "unix"), func(o *importer.Options) { o.CSV = "names=['customer','ts','sku']" }, "want also header=true if"},
		{"names of all columns", "log.csv", shopLog("c%d,%s,s%d", "unix"), func(o *importer.Options) { o.CSV = "names=['customer','ts','sku'], header=false" }, "rows: 40 read"},
		{"lines above the names", "log.csv", "My report\n\n" + unix + "c1,soon,s1", func(o *importer.Options) { o.CSV = "skip=2" }, `such as "soon" in log.csv line 44`},
		{"comments", "log.csv", "# exported\n" + unix, func(o *importer.Options) { o.CSV = "comment='#'" }, "rows: 40 read"},
		{"Excel's separator", "log.csv", "sep=;\r\n" + strings.NewReplacer(",", ";", "\n", "\r\n").Replace(unix), nil, "rows: 40 read"},
		{"empty rows", "log.csv", unix + ",,\n   \n\n,,\n", nil, "rows: 40 read"},
		{"two kinds of line ends", "log.csv", unix + strings.ReplaceAll(shopLog("d%d,%s,s%d", "unix"), "\n", "\r\n"), nil, "rows: 80 read"},
		{"a spreadsheet", "log.csv", "PK\x03\x04\x00\x00\x08", nil, "log.csv: want a zip archive with one file"},
		{"ids that Excel rounded", "log.csv", header + shopLog("1.23457E+1%d,%s,s%d", "unix"), nil, `have a rounded number as user, such as "1.23457E+10" in log.csv line 2`},
		{"ids with and without a fraction", "log.csv", header + shopLog("%d,%s,s%d", "unix") + "1.0,1704067200,s1\n", nil, `users such as "1.0" are read as "1"`},
		{"ids in the two forms of Unicode", "log.csv", header + shopLog("\u00e9%d,%s,s%d", "unix") + "e\u03011,1704067200,s1\n", nil, "may be the same one (groups of such users: 1)"},
		{"blanks around ids", "log.csv", "customer , ts, sku\n" + shopLog("c%d , %s,  s%d", "unix") + "c1,1704067200,s1\n", nil, "users: 8;"},
		{"a list of items", "log.jsonl", shopLog(`{"customer":%d,"ts":%s,"sku":[%d,7]}`, "unix"), nil, "have a list or an object as item"},
		{"an object as a user, once", "log.jsonl", shopLog(`{"customer":"%d","ts":%s,"sku":%d}`, "unix") + `{"customer":{"id":1},"ts":1704067200,"sku":1}`, nil, `such as "{\"id\":1}" in log.jsonl line 41`},
		{"JSON lines of a server", "app.log", shopLog(`{"customer":"%d","ts":%s,"sku":%d}`, "unix"), nil, "rows: 40 read"},
		{"JSON with a byte order mark", "log.json", "\ufeff" + shopLog(`{"customer":"%d","ts":%s,"sku":%d}`, "unix"), nil, "rows: 40 read"},
		{"JSON lists without names", "log.jsonl", shopLog(`["%d",%s,%d]`, "unix"), nil, "log.jsonl: want an object with named fields"},
		{"another machine", "log.csv", unix, func(o *importer.Options) { o.Sources = []string{"s3://bucket/log.csv"} }, "want a file, a folder or a pattern on this machine"},
		{"bzip2", "log.csv.bz2", "BZh91AY&SY\xa1u\xde\x90\x00\x001\xd9\x80\x00\x10\x00\x04\x7f\xe0\x0a\x0a\x9e\x00 \x00TF\x88\xd0\x03C@\xc4OT\x0fSM\x0d\x1fZ\xc1\xc2\x88I$\x0er\x86\x0c\x82\xc1\xb8\x14\x83\x0c\xd5\x03#\x0f\x87y8\xd5\xaePTb2\xa1\x04XL\xe8\x98\x9b\x01\xdc?\x9c\xf6\x03\xaay\xfe.\xe4\x8ap\xa1!B\xeb\xbd ", nil, "rows: 6 read"},
		{"names in Windows-1252", "log.csv", "gr\xf6\xdfe," + unix, nil, "log.csv line 1: This file is not utf-8 encoded: describe the format with the option csv, such as encoding='windows-1252'"},
		{"a zip archive", "log.csv.zip", unix, nil, "rows: 40 read"},
		{"any name", "u.inter", unix, nil, "rows: 40 read"},
		{"a binary file", "log.xz", "\xfd7zXZ\x00", nil, "log.xz: the file is no text"},
		{"a region as time zone", "log.csv", header + shopLog("c%d,%s,s%d", "2006-01-02 15:04:05.000 Europe/Paris"), nil, "from 2023-12-31T23:00:00Z to 2024-01-20T11:00:00Z"},
		{"an offset and a region", "log.csv", header + shopLog("c%d,%s,s%d", "2006-01-02T15:04+01:00[Europe/Paris]"), nil, "from 2023-12-31T23:00:00Z to 2024-01-20T11:00:00Z"},
		{"times that Excel rounded", "log.csv", header + shopLog("c%d,%.0s1.70407E+12,s%d", "unix"), nil, "40 of 40 rows have a rounded number as time"},
		{"durations in milliseconds", "log.csv", "customer,ts,sku,dwell\n" + shopLog("c%d,%s,s%d,30500", "unix"), func(o *importer.Options) { o.Duration = "dwell" }, "40 of 40 are longer than an hour; are these milliseconds?"},
		{"a dash for no user", "log.csv", replaceLine(unix, 5, "-,1704067200,s1"), nil, "1 of 40 rows have no user"},
		{"quotes that are text", "log.tsv", strings.ReplaceAll(replaceLine(replaceLine(unix, 5, "c1,1704067200,\"open"), 9, "c1,1704067200,close\""), ",", "\t"), nil, `in log.tsv line 5: use the option csv with quote=''`},
		{"several items in a value", "log.csv", header + shopLog("c%d,%s,N1 N%d N3", "unix"), nil, `is "N1 N0 N3" one item? 5 of 5 items look like lists`},
		{"texts of several lines", "log.csv", "customer,ts,sku,title\n" + shopLog("c%d,%s,s%d,\"a, b\nand c\"", "unix"), nil, "rows: 40 read"},
		{"quotes with backslashes", "log.csv", replaceLine(unix, 5, `c1,1704067200,"a \"b\" c"`), nil, `such as escape='\'`},
		{"JSON objects of several lines", "log.json", shopLog("{\n\"customer\":%d,\n\"ts\":%s,\"sku\":\"%d\"}", "unix"), nil, "rows: 40 read"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var said strings.Builder
			o := importer.Options{Sources: []string{put(t, c.file, c.text)}, Out: filepath.Join(t.TempDir(), "d"), Now: now, User: "customer", Time: "ts", Item: "sku", Threads: 1}
			o.Log = func(line string) { fmt.Fprintln(&said, line) }
			if c.change != nil {
				c.change(&o)
			}
			if _, err := importer.Import(t.Context(), o); err != nil {
				fmt.Fprintln(&said, strings.ReplaceAll(err.Error(), filepath.Dir(o.Sources[0])+"/", ""))
			}
			if !strings.Contains(said.String(), c.want) {
				t.Errorf("said\n%s\nwant %q", said.String(), c.want)
			}
		})
	}
}

// TestIdsStay: ids have the characters of the file, in all formats.
func TestIdsStay(t *testing.T) {
	t.Parallel()
	ids := []string{"007", "01-01-02", "1.50", "12345678901234567890123", "2024-01-01", "550E8400-E29B-41D4-A716-446655440001", "1e5", "true"}
	csv, lines := header, ""
	for i, id := range ids {
		for k := range 2 {
			at := 1704067200 + i + k*864000
			csv += fmt.Sprintf("%s,%d,%s\n", id, at, id)
			lines += fmt.Sprintf(`{"customer":%q,"ts":%d,"sku":%q}`+"\n", id, at, id)
		}
	}
	slices.Sort(ids)
	for name, text := range map[string]string{"log.csv": csv, "log.json": "[" + strings.ReplaceAll(strings.TrimSpace(lines), "\n", ",\n") + "]", "log.jsonl": lines} {
		o := importer.Options{Sources: []string{put(t, name, text)}, Out: filepath.Join(t.TempDir(), "d"), Now: now, User: "customer", Time: "ts", Item: "sku", Threads: 1}
		d := imported(t, o)
		users := users(d)
		for i, id := range ids {
			if item, _, _ := d.Item(i); item != id || users[i].ID != id {
				t.Errorf("%s: user %q, item %q, want %q", name, users[i].ID, item, id)
			}
		}
	}
}

// TestFolder: a folder, patterns and named files give the same data set. Files may differ in their
// columns and delimiters, and files that Spark hides are no part of the log.
func TestFolder(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first, second, _ := strings.Cut(shopLog("c%d,%s,s%d", "unix"), "c4,")
	for name, text := range map[string]string{
		"day=1/part-0.csv":  header + first,
		"day=2/part-1.csv":  strings.ReplaceAll("customer,ts,sku,kind\n"+strings.ReplaceAll("c4,"+second, "\n", ",buy\n"), ",", ";"),
		"day=2/part-2.csv":  "",
		"day=2/.part-1.crc": "x", "_SUCCESS": "", "_temporary/part-3.csv": "x",
	} {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	var want dataset.Meta
	for i, sources := range [][]string{{dir}, {dir + "/*"}, {dir + "/**/*.csv"}, {dir + "/day=1", dir + "/day=2", dir + "/_SUCCESS"}, {dir + "/day=2/part-1.csv", dir + "/day=1/part-0.csv"}} {
		o := importer.Options{Sources: sources, Out: filepath.Join(t.TempDir(), "d"), Now: now, User: "customer", Time: "ts", Item: "sku", Threads: 1}
		o.Action, o.Positive = "coalesce(kind, 'view') || day", []string{"buy2", "view1"}
		m, err := importer.Import(t.Context(), o)
		if err != nil {
			t.Fatalf("%v: %v", sources, err)
		}
		if i == 0 {
			want = m
		}
		if m.Digest != want.Digest || m.Actions != 40 {
			t.Errorf("%v: %d actions, digest %s; want 40 and %s", sources, m.Actions, m.Digest, want.Digest)
		}
	}
}

// TestLogsAsSaved: a log in UTF-16, in a folder with the name of a column, gives the data set of
// the log in UTF-8. A column in the file hides a folder's column of the same name.
func TestLogsAsSaved(t *testing.T) {
	t.Parallel()
	text := header + shopLog("c%d,%s,s%d", "unix")
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	want := ""
	for _, c := range []struct{ name, text string }{{"log.csv", text}, {"log.csv.gz", text}, {"kind=buy/log.csv", utf16}, {"ts=2024-01-01/log.csv", text}} {
		dir := t.TempDir()
		path := filepath.Join(dir, filepath.FromSlash(c.name))
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.Rename(put(t, filepath.Base(c.name), c.text), path)); err != nil {
			t.Fatal(err)
		}
		o := importer.Options{Sources: []string{dir}, Out: filepath.Join(t.TempDir(), "d"), Now: now, User: "customer", Time: "ts", Item: "sku", Threads: 1, Action: "'buy'"}
		if strings.HasPrefix(c.name, "kind") {
			o.Action = "kind"
		}
		m, err := importer.Import(t.Context(), o)
		if want = cmp.Or(want, m.Digest); err != nil || m.Digest != want {
			t.Errorf("%s: digest %s, %v; want %s", c.name, m.Digest, err, want)
		}
	}
}

// TestIncompleteGzip: a file that was not copied to its end is refused, also with skip-bad.
func TestIncompleteGzip(t *testing.T) {
	path := put(t, "log.csv.gz", header+shopLog("c%d,%s,s%d", "unix"))
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, info.Size()-20); err != nil {
		t.Fatal(err)
	}
	o := importer.Options{Sources: []string{path}, Out: filepath.Join(t.TempDir(), "d"), Now: now, User: "customer", Time: "ts", Item: "sku", SkipBad: true}
	if _, err := importer.Import(t.Context(), o); err == nil || !strings.Contains(err.Error(), "the compressed file is damaged or incomplete") {
		t.Errorf("got %v", err)
	}
}

// TestSemicolonLogWithCommaCatalogue: the options of the log's format do not disturb the catalogue.
func TestSemicolonLogWithCommaCatalogue(t *testing.T) {
	o := importer.Options{Out: filepath.Join(t.TempDir(), "d"), Now: now, User: "customer", Time: "ts", Item: "sku", CSV: "delim = ';'"}
	o.Sources = []string{put(t, "log.csv", strings.ReplaceAll(header+shopLog("c%d,%s,s%d", "unix"), ",", ";"))}
	o.Items, o.ItemText = put(t, "items.csv", "sku,title\ns1,\"tea, green\"\n"), []string{"title"}
	if _, text, _ := imported(t, o).Item(1); text != "tea, green" {
		t.Errorf("text %q", text)
	}
}
