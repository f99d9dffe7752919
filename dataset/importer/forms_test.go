//go:build !lean

package importer_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

const plainHeader = "user,time,item,kind\n"

// plainRows writes the actions from..to-1, one every ten minutes, with a format for three numbers.
func plainRows(format string, from, to int) string {
	var b strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&b, format, i/2%40, firstDay+600*i, i%7)
	}
	return b.String()
}

func plainOptions(t *testing.T, text string) importer.Options {
	return importer.Options{
		Sources: []string{put(t, "log", text)}, Out: t.TempDir(), Now: now, Threads: 1, Action: "kind", Positive: []string{"buy"},
	}
}

func TestFormsOfALog(t *testing.T) {
	slowtest.Mark(t)
	const row, object = "%d,%d,%d,buy\n", `{"user":%d,"time":%d,"item":%d,"kind":"buy"}`
	first, rest := plainHeader+plainRows(row, 0, 200), plainRows(row, 200, 400)
	want := imported(t, plainOptions(t, first+rest)).Meta().Digest
	lists := "user,times,items,kinds\n"
	for i := 0; i < 400; i += 2 {
		lists += fmt.Sprintf("%d,%d %d,%d %d,buy buy\n", i/2%40, firstDay+600*i, firstDay+600*i+600, i%7, (i+1)%7)
	}
	paired := plainOptions(t, lists)
	paired.Item, paired.Time, paired.Action = "unnest(split(items, ' '))", "UNNEST (split(times, ' '))", "regexp_split_to_table(kinds, ' ')"
	spark, dir := plainOptions(t, ""), filepath.Join(t.TempDir(), ".exports")
	for name, text := range map[string]string{
		"a/0.csv": first, "_day=2/0.csv": plainHeader + rest,
		"a/_temporary/0/0.csv": plainHeader + plainRows(row, 400, 410), ".staging/0.csv": plainHeader + plainRows(row, 410, 420),
	} {
		path := filepath.Join(dir, name)
		if os.MkdirAll(filepath.Dir(path), 0o755) != nil || os.WriteFile(path, []byte(text), 0o644) != nil {
			t.Fatal("cannot write", path)
		}
	}
	forms := map[string]importer.Options{
		"lists":             paired,
		"floats":            plainOptions(t, first+plainRows("%d.0,%d,%d.0,buy\n", 200, 400)),
		"capitals":          plainOptions(t, first+strings.ToUpper(rest)),
		"no line breaks":    plainOptions(t, plainRows(object, 0, 400)),
		"a few line breaks": plainOptions(t, plainRows(object+" ", 0, 9)+plainRows(object+"\n", 9, 400)),
	}
	for _, pattern := range []string{"", "/**/*.csv", "/*/*.csv"} {
		spark.Sources, spark.Out = []string{dir + pattern}, t.TempDir()
		forms["folder"+pattern] = spark
	}
	for name, o := range forms {
		if m := imported(t, o).Meta(); m.Digest != want {
			t.Errorf("%s gives another data set: %q", name, m.Import)
		}
	}
	if m := imported(t, plainOptions(t, first+"1,1704067200,1.0,buy\n1,1704067200,1.1,buy\n")).Meta(); m.Items != 9 {
		t.Errorf("%d items, want the versions 1.0 and 1.1 beside the 7 others", m.Items)
	}
}

func TestAddedDayKeepsTheSpelling(t *testing.T) {
	slowtest.Mark(t)
	const whole, floats = "%d,%d,%d,buy\n", "%d.0,%d,%d.0,buy\n"
	for old, day := range map[string]string{whole: "%d.0,%d,%d.00,BUY\n", floats: whole} {
		s := importShop(t, plainOptions(t, plainHeader+plainRows(old, 0, 60)))
		want := s.mustAdd(t, plainHeader+plainRows(old, 60, 200), importer.AddOptions{}).Meta()
		if got := s.mustAdd(t, plainHeader+plainRows(day, 60, 200), importer.AddOptions{}).Meta(); got.Digest != want.Digest {
			t.Errorf("%q after %q gives another data set: %q", day, old, got.Import)
		}
	}
}

func TestStraysDecideNoWindow(t *testing.T) {
	slowtest.Mark(t)
	const row = "%d,%d,%d,buy\n"
	log, day := plainHeader+plainRows(row, 0, 1500), plainHeader+plainRows(row, 1500, 1640)
	ahead, behind := plainRows(row, 4000, 4001), "1,1600000000,1,buy\n"
	clean, dirty := importShop(t, plainOptions(t, log)), importShop(t, plainOptions(t, log+ahead+behind))
	if got, want := dirty.Meta(), clean.Meta(); got.CutMS != want.CutMS || got.EvalDays != want.EvalDays || got.Actions != want.Actions+2 {
		t.Errorf("with strays: %q\nwithout: %q", got.Import, want.Import)
	}
	o := importer.AddOptions{KeepDays: 5}
	want := clean.mustAdd(t, day, o).Meta()
	for _, s := range []shop{clean.mustAdd(t, day+ahead, o), dirty.mustAdd(t, day, o)} {
		got := s.Meta()
		if got.CutMS != want.CutMS || got.Actions != want.Actions+1 || !strings.Contains(fmt.Sprint(got.Import), "strays: 1 rows up to 2024-01-28") {
			t.Errorf("with a stray: %q\nwithout: %q", got.Import, want.Import)
		}
	}
	warning := "no action in the 5 days before the row of 2024-01-28"
	if got := clean.mustAdd(t, day+ahead, o).Meta(); !strings.Contains(fmt.Sprint(got.Import), warning) || strings.Contains(fmt.Sprint(want.Import), "pause:") {
		t.Errorf("with a pause longer than keep-days: %q\nwithout: %q", got.Import, want.Import)
	}
}

func TestFormsOfVectors(t *testing.T) {
	slowtest.Mark(t)
	withVectors := func(forms ...string) importer.Options {
		o, random := plainOptions(t, plainHeader+plainRows("%d,%d,%d,buy\n", 0, 100)), rand.New(rand.NewPCG(3, 4))
		text := "id,vector\n"
		for i, form := range forms {
			text += fmt.Sprintf("%d,\""+form+"\"\n", i, random.NormFloat64(), random.NormFloat64()*1e-9, random.NormFloat64())
		}
		o.Vectors = put(t, "vectors.csv", text)
		return o
	}
	json := strings.Fields(strings.Repeat("[%g,%g,%g] ", 7))
	printed := withVectors("[ %g  %g\n %g ]", "{%g,%g,%g}", "%g %g %g", "%g|%g|%g", "tensor([%g, %g,\n %g], device='cuda:0', grad_fn=<DivBackward0>)",
		"array([%g, %g, %g], dtype=float32)", "[np.float32(%g), np.float32(%g), np.float32(%g)]")
	if imported(t, printed).Meta().Digest != imported(t, withVectors(json...)).Meta().Digest {
		t.Error("printed vectors give another data set than JSON")
	}
	for form, want := range map[string]string{
		"[%g %g ... %g]": "NumPy shortens", "(9,[0,1,2],[%g,%g,%g])": "no list of numbers",
		"[%g,%g,%g": "no list of numbers", "tensor([%g, %g, %g": "no list of numbers",
	} {
		_, err := importer.Import(t.Context(), withVectors(append([]string{form}, json[1:]...)...))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", form, err, want)
		}
	}
	lacking := withVectors(json[1:]...)
	lacking.SkipBad = true
	if m := imported(t, lacking).Meta(); m.Items != 6 || m.Actions+m.Growth.LateActions != 100 {
		t.Errorf("with an item that has no vector: %q", m.Import)
	}
}
