package inputs

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
)

func makeFound() *Found {
	return &Found{
		Variables: map[string]string{"RATE": "1a2b", "DATA": Set, "DEBUG": Unset},
		Arrays:    map[string]string{"data.frame.unit price": "0f00000001"},
		Files:     []File{{Shared: "rows.npy", Name: "../rows.npy", Hash: strings.Repeat("a", 32)}},
		Values:    "00000000",
	}
}

func TestCompare(t *testing.T) {
	sample := makeFound().AddTo("64:1a2b")
	for i, c := range []struct {
		change func(*Found)
		want   string
	}{
		{func(*Found) {}, ""},
		{func(f *Found) { f.Variables["RATE"] = "ffff" }, "variable:RATE"},
		{func(f *Found) { f.Variables["RATE"], f.Variables["DEBUG"] = "unset,1a2b", "unset,ffff" }, ""},
		{func(f *Found) { f.Variables["RATE"] = "unset,ffff" }, "variable:RATE"},
		{func(f *Found) { f.Variables["DEBUG"] = Set }, "variable:DEBUG"},
		{func(f *Found) { f.Variables["DATA"] = Unset }, "variable:DATA"},
		{func(f *Found) { f.Variables["DATA"], f.Variables["NEW"] = "ffff", "ffff" }, ""},
		{func(f *Found) { f.Arrays["data.frame.unit price"] = "0f00000002" }, "array:data.frame.unit_price"},
		{func(f *Found) { f.Arrays["data.frame.unit price"] = "1000000002" }, ""}, // another type
		{func(f *Found) { f.Files[0].Hash = strings.Repeat("b", 32) }, "file:../rows.npy"},
		{func(f *Found) { f.Files[0].Hash, f.Files[0].IsSampled = strings.Repeat("b", 32), true }, ""},
	} {
		now := makeFound()
		c.change(now)
		var names []string
		for _, o := range now.Compare(sample, Wording{}) {
			names = append(names, o.Name)
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("change %d has the objections %q; want %q", i, got, c.want)
		}
		if found := now.Compare("64:1a2b", Wording{}); found != nil {
			t.Errorf("change %d has the objections %v for a job of version 0.14", i, found)
		}
	}
}

func TestSampleKeepsItsLimitAndItsHashes(t *testing.T) {
	found := makeFound()
	p := job.Program{Examples: 64, DataSample: found.AddTo("64:1a2b")}
	if got, want := Summarize(&p), "all 64 examples, 1 array, 1 data file, 3 variables (DATA, DEBUG, RATE); each of them whole"; got != want {
		t.Errorf("the summary is %q; want %q", got, want)
	}
	for i := range 1000 {
		found.Files = append(found.Files, File{Shared: fmt.Sprint(i), Hash: strings.Repeat("c", 32)})
	}
	p.Examples, p.DataSample = 100, found.AddTo("64:1a2b")
	if got := Summarize(&p); len(p.DataSample) > 4096 || !strings.HasSuffix(got, "only in part: examples, files") {
		t.Errorf("the sample has %d bytes, and the summary %q", len(p.DataSample), got)
	}
	isOther := func(field string) bool { return !printable.IsInputField(field) }
	if printable.KeepHashes(p.DataSample) != "64:1a2b" || slices.ContainsFunc(strings.Fields(p.DataSample)[1:], isOther) {
		t.Errorf("a field of %q would count as a hash or as a part's name", p.DataSample)
	}
}
