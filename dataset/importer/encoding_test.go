//go:build !lean

package importer_test

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/ringleader-dev/ringleader/dataset/importer"
)

func TestUTF16WithoutMarkNeedsItsName(t *testing.T) {
	t.Parallel()
	log, items := plainHeader+plainRows("%d,%d,%d,buy\n", 0, 100), "item,title\n1,Tea\n"
	options := func(log, items, csv string) importer.Options {
		o := plainOptions(t, log)
		o.Items, o.ItemText, o.CSV = put(t, "items.csv", items), []string{"title"}, csv
		return o
	}
	want := imported(t, options(log, items, "")).Meta().Digest
	for name, order := range map[string]unicode.Endianness{"utf-16le": unicode.LittleEndian, "utf-16be": unicode.BigEndian} {
		encode := func(text string) string {
			encoded, err := unicode.UTF16(order, unicode.IgnoreBOM).NewEncoder().String(text)
			if err != nil {
				t.Fatal(err)
			}
			return encoded
		}
		for _, csv := range []string{"", "encoding='windows-1252'"} {
			_, err := importer.Import(t.Context(), options(encode(log), items, csv))
			wantError(t, err, "for UTF-16 without a byte order mark, use the option csv with encoding=")
		}
		_, err := importer.Import(t.Context(), options(encode(log), items+"99,caf\xe9\n", "encoding='"+name+"'"))
		wantError(t, err, "encoding='windows-1252'")
		for _, items := range []string{items, encode(items)} {
			if got := imported(t, options(encode(log), items, "encoding='"+name+"'")).Meta(); got.Digest != want {
				t.Errorf("%s with the items %q gives another data set: %q", name, items, got.Import)
			}
		}
	}
}

func TestSkippedFirstLineOfJSON(t *testing.T) {
	t.Parallel()
	lines := plainRows(`{"user":%d,"time":%d,"item":%d,"kind":"buy"}`+"\n", 0, 100)
	want := imported(t, plainOptions(t, lines)).Meta().Digest
	for _, broken := range []string{`{"user":1,"ti`, `{"user":1`, `3,"kind":"buy"}`, "# an export\n# of today"} {
		o := plainOptions(t, "")
		o.Sources, o.SkipBad = []string{put(t, "log.jsonl", broken+"\n"+lines)}, true
		if got := imported(t, o).Meta(); got.Digest != want || !strings.Contains(strings.Join(got.Import, "\n"), fmt.Sprintf("left out: %d ", 1+strings.Count(broken, "\n"))) {
			t.Errorf("after %s: %q", broken, got.Import)
		}
	}
}

// Excel ends rows with CR LF, and breaks lines within a cell with LF.
func TestNamedLineEndsWithBreaksInCells(t *testing.T) {
	t.Parallel()
	const header = "user,time,item,kind,note"
	want := imported(t, plainOptions(t, header+"\n"+plainRows("%d,%d,%d,buy,one\n", 0, 100))).Meta().Digest
	for _, csv := range []string{"", `new_line='\r\n'`, "encoding='utf_8'"} {
		o := plainOptions(t, header+"\r\n"+plainRows("%d,%d,%d,buy,\"one\ntwo\"\r\n", 0, 100))
		o.CSV = csv
		if got := imported(t, o).Meta(); got.Digest != want {
			t.Errorf("csv %q gives another data set: %q", csv, got.Import)
		}
	}
}
