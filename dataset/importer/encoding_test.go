//go:build !lean

package importer_test

import (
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
	for _, broken := range []string{`{"user":1,"ti`, `{"user":1`, `3,"kind":"buy"}`} {
		o := plainOptions(t, "")
		o.Sources, o.SkipBad = []string{put(t, "log.jsonl", broken+"\n"+lines)}, true
		if got := imported(t, o).Meta(); got.Digest != want || !strings.Contains(strings.Join(got.Import, "\n"), "left out: 1 ") {
			t.Errorf("after %s: %q", broken, got.Import)
		}
	}
}
