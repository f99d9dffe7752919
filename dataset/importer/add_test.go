//go:build !lean

package importer_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

const (
	shopHeader = "user,time,item,kind,secs,page,title\n"
	firstDay   = 1704067200 // 2024-01-01
	daySeconds = 86400
)

// shopRows returns the rows of the days from..to-1. Customers have one of four tastes, which is in
// the titles of their items. New items come all the time, and some rows are a day late.
func shopRows(from, to int) string {
	var b strings.Builder
	for day := from; day < to; day++ {
		rng := rand.New(rand.NewPCG(uint64(day), 2))
		for range 60 {
			user := rng.IntN(60 + day)
			item := user%4 + 4*rng.IntN(8+day/4)
			fmt.Fprintf(&b, "c%d,%d,s%d,%s,%d,%s,%s number%d\n", user, firstDay+day*daySeconds+(rng.IntN(100)-5)*860, item,
				[]string{"buy", "view"}[rng.IntN(2)], rng.IntN(3), []string{"home", "search"}[rng.IntN(2)],
				[]string{"red wine", "green tea", "dark beer", "still water"}[item%4], item)
		}
	}
	return b.String()
}

func shopOptions(t *testing.T, rows string) importer.Options {
	return importer.Options{
		Sources: []string{put(t, "log.csv", shopHeader+rows)}, Out: filepath.Join(t.TempDir(), "shop"), Now: now, Threads: 1,
		Action: "kind", Positive: []string{"buy"}, Duration: "secs", Surface: "page", ItemText: []string{"title"}, Holdout: .2,
	}
}

// shop is an open data set, and its folder.
type shop struct {
	*dataset.Dataset
	dir string
}

func importShop(t *testing.T, o importer.Options) shop { return shop{imported(t, o), o.Out} }

// add adds a file with the text, unless it is empty.
func (s shop) add(t *testing.T, text string, o importer.AddOptions) (shop, error) {
	t.Helper()
	if text != "" {
		o.Sources = []string{put(t, "day.csv", text)}
	}
	o.Out, o.Now, o.Threads = filepath.Join(t.TempDir(), "next"), cmp.Or(o.Now, now), 1
	if _, err := importer.Add(t.Context(), dataset.Dir(s.dir), o); err != nil {
		if _, missing := os.Stat(o.Out); missing == nil {
			t.Errorf("%s stays after: %v", o.Out, err)
		}
		return shop{}, err
	}
	if problems := dataset.Check(t.Context(), dataset.Dir(o.Out)); len(problems) > 0 {
		t.Fatal(problems)
	}
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(o.Out), t.TempDir())
	if err == nil {
		t.Cleanup(func() { _ = d.Close() })
	}
	return shop{d, o.Out}, err
}

func (s shop) mustAdd(t *testing.T, text string, o importer.AddOptions) shop {
	t.Helper()
	next, err := s.add(t, text, o)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// actions returns all actions by their names, sorted.
func (s shop) actions() (rows []string) {
	m := s.Meta()
	for u := range m.Users {
		q := s.User(u)
		for i := range q.Item {
			id, _, _ := s.Item(int(q.Item[i]))
			rows = append(rows, fmt.Sprint(q.ID, " ", q.TimeMS[i]/1000, " ", id, " ", m.Types[q.Action[i]], " ", q.Duration[i], " ",
				m.Surfaces[q.Surface[i]], " ", s.Heldout(u)))
		}
	}
	slices.Sort(rows)
	return rows
}

// vectorOf returns the vector of an item in a history, or nil.
func (s shop) vectorOf(id string) []float32 {
	for i := range s.Meta().Items {
		if have, _, _ := s.Item(i); have == id {
			return s.Vectors().ReadRow(i, make([]float32, s.Meta().VectorDim))
		}
	}
	return nil
}

// cosine compares the columns from..to-1.
func cosine(a, b []float32, from, to int) float64 {
	var ab, aa, bb float64
	for c := from; c < to; c++ {
		ab, aa, bb = ab+float64(a[c]*b[c]), aa+float64(a[c]*a[c]), bb+float64(b[c]*b[c])
	}
	return ab / math.Sqrt(aa*bb)
}

// TestAdditionsEqualOneImport adds 30 days. Last, everybody buys everything, so that the one import
// keeps the same items.
func TestAdditionsEqualOneImport(t *testing.T) {
	slowtest.Mark(t)
	first := importShop(t, shopOptions(t, shopRows(0, 40)))
	s, last := first, ""
	for item := range 4 * (8 + 69/4) {
		last += fmt.Sprintf("c0,%d,s%d,buy,1,home,\n", firstDay+70*daySeconds, item)
	}
	for day := 40; day < 70; day++ {
		rows := shopRows(day, day+1)
		if day == 69 {
			rows += last
		}
		s = s.mustAdd(t, shopHeader+rows, importer.AddOptions{})
	}
	o := shopOptions(t, shopRows(0, 70)+last)
	o.Cut = importer.CutAtEnd
	once := importShop(t, o)
	if got, want := s.actions(), once.actions(); !slices.Equal(got, want) || s.Meta().CutMS != once.Meta().CutMS {
		t.Errorf("%d actions up to %d, want %d up to %d", len(got), s.Meta().CutMS, len(want), once.Meta().CutMS)
	}
	for i := range first.Meta().Items {
		id, _, _ := first.Item(i)
		if now, _, _ := s.Item(i); now != id || !slices.Equal(s.vectorOf(id), first.vectorOf(id)) {
			t.Fatalf("item %d, %s, is now %s, or has another vector", i, id, now)
		}
	}
	if same, _ := s.Meta().Space.Compare(first.Meta().Space); !same {
		t.Error("the additions have left the space")
	}
	if same, known := once.Meta().Space.Compare(first.Meta().Space); same || !known {
		t.Errorf("a new import has the same space: %t, known: %t", same, known)
	}
}

func TestNewItemSettles(t *testing.T) {
	slowtest.Mark(t)
	launch := func(day int) (rows string) {
		for user := 1; user < 60; user += 4 {
			rows += fmt.Sprintf("c%d,%d,matcha,buy,1,home,green tea powder\n", user, firstDay+day*daySeconds+40000+user)
		}
		return shopHeader + shopRows(day, day+1) + rows
	}
	listed := importer.AddOptions{}
	listed.Items = put(t, "items.csv", "item,title\nmatcha,green tea powder\nnameless,\n")
	days := []shop{importShop(t, shopOptions(t, shopRows(0, 40))).mustAdd(t, "", listed)}
	for day := 40; day < 43; day++ {
		days = append(days, days[len(days)-1].mustAdd(t, launch(day), importer.AddOptions{}))
	}
	tea, wine := days[0].vectorOf("s1"), days[0].vectorOf("s0")
	if v := days[0].vectorOf("matcha"); cosine(v, tea, 0, 61) < .95 || cosine(v, wine, 0, 61) > .1 {
		t.Errorf("before its first action, the text is not that of tea: %v", v)
	}
	if v := days[0].vectorOf("nameless"); !(cosine(v, v, 0, 125) > .99) {
		t.Errorf("an item without text and actions has %v", v)
	}
	if v := days[1].vectorOf("matcha"); cosine(v, tea, 61, 125) < .2+cosine(v, wine, 61, 125) {
		t.Errorf("on its first day, it is not near the items of its users: %v", v)
	}
	if a, b, c := days[1].vectorOf("matcha"), days[2].vectorOf("matcha"), days[3].vectorOf("matcha"); slices.Equal(a, b) || !slices.Equal(b, c) {
		t.Errorf("want a vector that changes on the second day, and not on the third:\n%v\n%v\n%v", a, b, c)
	}
	if slices.Equal(days[2].Vectors().Recent[:3], days[3].Vectors().Recent[:3]) {
		t.Error("the popularity of candidates stands still")
	}
	if again := days[2].mustAdd(t, launch(41), importer.AddOptions{}); again.Meta().Digest != days[2].Meta().Digest {
		t.Error("the same file again has changed the data set")
	}
	// The popularity as of an earlier time is what the data set of that time had.
	if was, is := days[2].Vectors().Recent, days[3].VectorsAt(days[2].Meta().CutMS-5*860*1000).Recent; cosine(was, is, 0, len(was)) < .99 ||
		slices.Equal(is, days[3].Vectors().Recent) {
		t.Errorf("popularity %v, was %v", is, was)
	}
}

// TestAddToEarlierVersion removes what earlier versions did not write.
func TestAddToEarlierVersion(t *testing.T) {
	o := shopOptions(t, shopRows(0, 20))
	o.Cut = importer.CutAtEnd
	s, day := importShop(t, o), shopHeader+fmt.Sprintf("c1,%d,matcha,buy,1,home,green tea\n", firstDay+21*daySeconds)
	want := s.mustAdd(t, day, importer.AddOptions{}).vectorOf("matcha")
	m := s.Meta()
	m.Space, m.Growth = "", nil
	text, err := json.Marshal(m)
	if err := cmp.Or(err, os.WriteFile(filepath.Join(s.dir, dataset.MetaName), text, 0o644)); err != nil {
		t.Fatal(err)
	}
	if _, err := s.add(t, day, importer.AddOptions{}); err == nil || !strings.Contains(err.Error(), "give them again") {
		t.Errorf("without options: %v", err)
	}
	o.Cut = ""
	if got := s.mustAdd(t, day, importer.AddOptions{Options: o}).vectorOf("matcha"); cosine(got, want, 0, 125) < .9999 {
		t.Errorf("vector %v, with the stored projection %v", got, want)
	}
}

func TestAddOddDays(t *testing.T) {
	slowtest.Mark(t)
	s := importShop(t, shopOptions(t, shopRows(0, 20))).mustAdd(t, "", importer.AddOptions{})
	before := s.actions()
	for name, c := range map[string]struct {
		text     string
		keepDays float64
		want     string // the new action, or a part of the error
	}{
		"order of columns":  {"title,page,secs,kind,item,time,user,more\n,home,1,buy,s1,1705900000,x,7\n", 0, "x 1705900000 s1 buy 1 home"},
		"offset":            {shopHeader + "x,2024-01-22T02:00:00+02:00,s1,buy,1,home,\n", 0, "x 1705881600 s1 buy 1 home"},
		"type and surface":  {shopHeader + "x,1705900000,s1,add,1,app,\n", 0, "x 1705900000 s1 add 1 app"},
		"last year":         {shopHeader + "x,1674000000,s1,buy,1,home,\n", 0, "x 1674000000 s1 buy 1 home"},
		"missing column":    {"user,time,item,secs,page,title\nx,1705900000,s1,1,home,\n", 0, `action "kind": there is no such column`},
		"next year":         {shopHeader + "x,1737500000,s1,buy,1,home,\n", 30, "keep-days would count"},
		"negative lifetime": {shopHeader, -1, "keep-days -1"},
	} {
		next, err := s.add(t, c.text, importer.AddOptions{KeepDays: c.keepDays})
		if err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: %v; want %q", name, err, c.want)
			}
			continue
		}
		got, m := next.actions(), next.Meta()
		if !slices.Equal(got[:len(got)-1], before) || !strings.HasPrefix(got[len(got)-1], c.want) ||
			!slices.Equal(m.Types[:2], s.Meta().Types) || slices.Contains(m.Positive[1:], true) {
			t.Errorf("%s: last action %q, types %q, positive %v; want %q", name, got[len(got)-1], m.Types, m.Positive, c.want)
		}
	}
	kept := s.mustAdd(t, "", importer.AddOptions{KeepDays: 5})
	want := slices.DeleteFunc(slices.Clone(before), func(row string) bool {
		return strings.Fields(row)[1] <= fmt.Sprint(s.Meta().LastMS/1000-5*daySeconds)
	})
	if got := kept.actions(); !slices.Equal(got, want) || kept.Meta().Items != s.Meta().Items {
		t.Errorf("5 days have %d actions, want %d", len(got), len(want))
	}
}

// TestAddKeepsTheFormatOfDates: the first of February alone would also be the second of January.
func TestAddKeepsTheFormatOfDates(t *testing.T) {
	o := importer.Options{Sources: []string{put(t, "log.csv", "user,time,item\na,13/01/2024,x\na,31/01/2024,x\n")}, Out: t.TempDir()}
	next := importShop(t, o).mustAdd(t, "user,time,item\na,01/02/2024,x\n", importer.AddOptions{})
	if got := next.Meta().LastMS / 1000; got != firstDay+31*daySeconds {
		t.Errorf("last action at %d", got)
	}
}

func TestRareItemsWait(t *testing.T) {
	const header = "user,time,item\n"
	s := importShop(t, importer.Options{
		Sources: []string{put(t, "log.csv", header+"a,2024-01-01,x\nb,2024-01-02,x\na,2024-01-02,rare\n")}, Out: t.TempDir(),
		MinItemUsers: 2, Cut: importer.CutAtEnd,
	})
	var got [][2]int
	for _, row := range []string{"a,2024-01-03,rare\n", "b,2024-01-04,rare\n"} {
		s = s.mustAdd(t, header+row, importer.AddOptions{})
		got = append(got, [2]int{s.Meta().Items, int(s.Meta().Actions)})
	}
	if want := [][2]int{{1, 2}, {2, 5}}; !reflect.DeepEqual(got, want) {
		t.Errorf("items and actions %v, want %v", got, want)
	}
}

func TestAddOwnVectors(t *testing.T) {
	const header = "user,time,item\n"
	vectors := func(rows string) (o importer.AddOptions) {
		o.Vectors = put(t, "vectors.csv", "id;vector\n"+rows)
		return o
	}
	const old = "x;[1, 0]\ny;[0, 1]\n"
	s := importShop(t, importer.Options{
		Sources: []string{put(t, "log.csv", header+"a,2024-01-01,x\na,2024-01-02,y\na,2024-01-09,late\n")}, Out: t.TempDir(),
		Cut: "2024-01-02", Vectors: vectors(old + "late;[3, 4]\nunsold;[5, 6]\n").Vectors,
	})
	s = s.mustAdd(t, header+"a,2024-01-10,new\n", importer.AddOptions{})
	if got := [][]float32{s.vectorOf("late"), s.vectorOf("new"), s.vectorOf("unsold")}; !reflect.DeepEqual(got, [][]float32{{3, 4}, {4. / 3, 5. / 3}, nil}) {
		t.Errorf("vectors %v", got)
	}
	next := s.mustAdd(t, "", vectors(old+"new;[7, 8]\nunsold;[5, 6]\n"))
	if got := [][]float32{next.vectorOf("new"), next.vectorOf("unsold")}; !reflect.DeepEqual(got, [][]float32{{7, 8}, {5, 6}}) {
		t.Errorf("vectors %v", got)
	}
	for rows, want := range map[string]string{
		"x;[0, 1]\ny;[1, 0]\n": "other vectors than in the data set", old + "new;[0, 0]\n": "not all 0", old + "new;[1, 2, 3]\n": "has 3 numbers",
	} {
		if _, err := s.add(t, "", vectors(rows)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %q", rows, err, want)
		}
	}
}

// TestExpressionsKeepTheirMeaning has conditions that DuckDB 2 would read otherwise, or refuse.
func TestExpressionsKeepTheirMeaning(t *testing.T) {
	slowtest.Mark(t)
	log := put(t, "log.csv", "user,time,item,n\na,2024-01-05,x,1\na,2024-01-06,y,0\na,2024-01-07,yz,1\n")
	for _, condition := range []string{
		"len(list_filter([item], v -> v <> 'y')) > 0", "len(list_filter([item], lambda v: v <> 'y')) > 0",
		"item !~ 'y'", "1 // CAST(n AS INTEGER) IS NOT NULL",
	} {
		o := importer.Options{Sources: []string{log}, Out: t.TempDir(), Where: condition, Cut: importer.CutAtEnd}
		if q := imported(t, o).User(0); len(q.TimeMS) != 2 {
			t.Errorf("%s: %+v; want two actions", condition, q)
		}
	}
}

func TestNumbersOfTillsAndSpreadsheets(t *testing.T) {
	slowtest.Mark(t)
	log := put(t, "log.csv", "user;day;clock;item;price\na;20240105;083000;x;9,50\na;20240106;000500;x;1.234,50\na;20240107;170000;x;12\n")
	o := importer.Options{
		Sources: []string{log}, Out: t.TempDir(), Time: "day || clock", Where: "price > 10 AND clock < 180000", Duration: "price",
		Cut: importer.CutAtEnd,
	}
	if _, err := importer.Import(t.Context(), o); err == nil || !strings.Contains(err.Error(), `"1.234,50" is no number`) {
		t.Errorf("without decimal_separator: %v", err)
	}
	o.CSV = "decimal_separator=','"
	q := imported(t, o).User(0)
	times := []int64{(firstDay + 5*daySeconds + 300) * 1000, (firstDay + 6*daySeconds + 17*3600) * 1000}
	if !slices.Equal(q.TimeMS, times) || !slices.Equal(q.Duration, []float32{1234.5, 12}) {
		t.Errorf("%+v", q)
	}
}
