package importer

import (
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

func TestStoredEncodingsKeepTheirNames(t *testing.T) {
	// The byte 0x80 in each encoding. UTF-8 needs no decoder.
	for name, want := range map[string]string{
		"utf-8-sig": "", "UTF_8": "", "ansi": "€", "latin_1": "€", "windows_1251": "Ђ", "mac-roman": "Ä", "cp850": "Ç",
	} {
		csv := "encoding='" + name + "'"
		for _, had := range []stored{{CSV: csv}, {ItemsCSV: csv}} {
			var o Options
			had.fillIn(&o)
			if err := o.checkTexts(); err != nil {
				t.Fatal(err)
			}
			found, err := o.findEncoding(arguments{"encoding": duck.QuoteText(name)})
			got := ""
			if found != nil {
				got, err = found.NewDecoder().String("\x80")
			}
			if err != nil || got != want {
				t.Errorf("%s: %q, %v; want %q", name, got, err, want)
			}
		}
		// Python's spellings of the web's names remain valid for a new import.
		if err := (&Options{CSV: csv}).checkTexts(); (err == nil) != slices.Contains([]string{"UTF_8", "latin_1", "windows_1251"}, name) {
			t.Errorf("a new import with %s: %v", csv, err)
		}
	}
}
