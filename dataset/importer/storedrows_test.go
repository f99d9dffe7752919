//go:build !lean

package importer_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/job"
)

// storedRow is an impression as a data set has it.
type storedRow struct {
	user, item        string
	timeMS            int64
	labels            int32
	counters, numbers []float32
	categories        []int32
	vectors           []float32
	isNew             bool
}

func (r storedRow) key() string { return fmt.Sprint(r.user, " ", r.timeMS, " ", r.item, " ", r.labels) }

func keyOf(r pagelog.Row) string {
	stored := storedRow{user: r.User, timeMS: r.TimeMS, item: r.Item}
	if r.Click {
		stored.labels = 1
	}
	return stored.key()
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// storedWindow has the requests of a data set's window, as a new ranker reads them.
type storedWindow struct {
	log      *impressions.Log
	counts   *impressions.ItemCounts
	packer   *impressions.Packer
	reader   *impressions.Reader
	examples []impressions.Example
}

// openWindow reads with the last user vectors that the requests have. Its counters are not scaled.
func openWindow(t *testing.T, d *dataset.Dataset) (w storedWindow) {
	t.Helper()
	var err error
	w.log, err = impressions.Open(t.Context(), d)
	noError(t, err)
	t.Cleanup(func() { noError(t, w.log.Close()) })
	r := w.log.Ranking()
	e, err := r.ChooseEncoding(job.What{})
	noError(t, err)
	e.Scales = slices.Repeat([]dataset.Scale{{Deviation: 1}}, len(e.Counters))
	e.Coverage = nil
	w.counts, err = w.log.CountItems(t.Context(), r.StartMS)
	noError(t, err)
	w.packer, err = w.log.NewPacker(e, 1000, w.counts)
	noError(t, err)
	w.reader, err = w.log.NewReader(w.packer, r.Users[len(r.Users)-1].Name)
	noError(t, err)
	for _, users := range w.log.SampleUsers(math.MaxInt, true) {
		g, err := w.log.LoadRequests(t.Context(), users, r.StartMS, r.UntilMS)
		noError(t, err)
		examples, err := w.reader.Bind(t.Context(), g)
		noError(t, err)
		w.examples = append(w.examples, examples...)
	}
	return w
}

func (w storedWindow) pack(x impressions.Example) *impressions.Batch {
	b := &impressions.Batch{}
	b.Reset()
	w.reader.AddExample(b, x, impressions.Showing{View: impressions.View{KnownMS: x.TimeMS()}, AsOf: x})
	return b
}

// The pages have known, new and unknown items, and go back and forth in time.
func TestCachedCountersAreTheSame(t *testing.T) {
	t.Parallel()
	d := imported(t, pageOptions(t, pageRows))
	w, rng := openWindow(t, d), rand.New(rand.NewPCG(1, 2))
	cached := w.packer.WithCache()
	users, err := w.log.CountAllUsers(t.Context(), w.counts)
	noError(t, err)
	var got, want impressions.Batch
	for range 100 {
		timeMS := pagelog.StartMS + rng.Int64N(9*pagelog.DayMS)
		for range 3 {
			page := impressions.Page{TimeMS: timeMS + rng.Int64N(60_000)}
			page.User = users.FindUser(-1, dataset.Sequence{})
			for range 20 {
				page.Item = append(page.Item, rng.Int32N(int32(d.ForRanker().Meta().Items+1))-1)
			}
			got.Reset()
			want.Reset()
			cached.Add(&got, &page, impressions.View{KnownMS: page.TimeMS})
			w.packer.Add(&want, &page, impressions.View{KnownMS: page.TimeMS})
			if len(want.Counters) == 0 || !slices.Equal(got.Counters, want.Counters) || !slices.Equal(got.Item, want.Item) {
				t.Fatalf("items %v have the counters %v, want %v with %v", got.Item, got.Counters, want.Item, want.Counters)
			}
		}
	}
}

// listStored returns the impressions of the ranker's window by their keys.
func listStored(t *testing.T, d *dataset.Dataset) map[string]storedRow {
	t.Helper()
	w, all := openWindow(t, d), map[string]storedRow{}
	numbers, categories := w.log.Ranking().Features.CountFeatures()
	for _, x := range w.examples {
		b := w.pack(x)
		counters := len(b.Counters) / len(b.Item)
		for i, item := range x.AppendItems(nil) {
			row := storedRow{
				user: w.log.Data().User(int(x.User)).ID, timeMS: x.TimeMS(), labels: b.Labels[i], isNew: b.Item[i] != item,
				counters: b.Counters[i*counters:][:counters], vectors: b.UserVector,
				numbers: b.Numbers[i*numbers:][:numbers], categories: b.Categories[i*categories:][:categories],
			}
			row.item, _, _ = w.log.Data().Item(int(item))
			all[row.key()] = row
		}
	}
	return all
}

// expectRows fails unless a data set's window has exactly these rows.
func expectRows(t *testing.T, d *dataset.Dataset, rows []pagelog.Row) map[string]storedRow {
	t.Helper()
	stored := listStored(t, d)
	if len(stored) != len(rows) || d.Meta().Ranking.Impressions != int64(len(rows)) {
		t.Fatalf("%d impressions, of which %d differ; want %d", d.Meta().Ranking.Impressions, len(stored), len(rows))
	}
	for _, r := range rows {
		if _, found := stored[keyOf(r)]; !found {
			t.Fatalf("the data set lacks %+v", r)
		}
	}
	return stored
}
