//go:build !lean

package importer_test

import (
	"fmt"
	"math"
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
	counts, err := w.log.CountItems(t.Context(), r.StartMS)
	noError(t, err)
	packer, err := w.log.NewPacker(e, 1000, counts)
	noError(t, err)
	w.reader, err = w.log.NewReader(packer, r.Users[len(r.Users)-1].Name)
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
