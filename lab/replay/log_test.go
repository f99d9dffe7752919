//go:build !lean

package replay

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestItemsRetireOnTheirDay(t *testing.T) {
	slowtest.Mark(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	m, err := synth.Write(dir, synth.Options{Users: 60, Items: 20, Dim: 8, Actions: 40})
	check(err)
	o := importer.AddOptions{RetireItems: filepath.Join(t.TempDir(), "ids"), Options: importer.Options{Out: t.TempDir()}}
	check(os.WriteFile(o.RetireItems, []byte("item00003"), 0o600))
	_, err = importer.Add(t.Context(), dataset.Dir(dir), o)
	check(err)
	data, err := dataset.Open(t.Context(), dataset.Dir(o.Out), t.TempDir())
	check(err)
	defer data.Close()
	h, err := openHistory(t.Context(), data, t.TempDir())
	check(err)
	defer func() { check(h.close()) }()
	today, err := h.importUntil(t.Context(), m.LastMS+1-2*dayMS)
	check(err)
	defer today.Close()
	for want, untilMS := range []int64{m.LastMS + 1 - dayMS, m.LastMS + 1} {
		today, err = h.addDay(t.Context(), today, untilMS)
		check(err)
		defer today.Close()
		if got := today.RetiredItems(); len(got) != want {
			t.Errorf("up to %s: the retired items are %v, want %d", formatDay(untilMS), got, want)
		}
	}
}
