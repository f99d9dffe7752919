package server

import (
	"bytes"
	"log/slog"
	"regexp"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestIndex: the index finds nearly all items of the exact answers, with their exact scores, and a
// filter that leaves few items is exact.
func TestIndex(t *testing.T) {
	slowtest.Mark(t)
	dir := t.TempDir()
	_, err := synth.Write(dir, synth.Options{Users: 300, Items: 8000, Dim: 8, Actions: 6})
	noError(t, err)
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(dir), t.TempDir())
	noError(t, err)
	t.Cleanup(func() { noError(t, d.Close()) })
	var log bytes.Buffer
	open := func(index bool) *server {
		return newTestServer(t, func(o *Options) {
			o.Data, o.Model, o.Index, o.Log = d, newUntrainedModel(t, d), index, slog.New(slog.NewTextHandler(&log, nil))
		})
	}
	exact, indexed := open(false), open(true)
	if r := indexed.pool.Load().retriever; !regexp.MustCompile(`recall=(0.9[89]|1)`).Match(log.Bytes()) || 2*r.lists > r.search.Lists() {
		t.Errorf("want a high recall with few lists: %s", &log)
	}
	countFound := func(r Request) (n int) {
		got := mustRecommend(t, indexed, r).Items
		for _, want := range mustRecommend(t, exact, r).Items {
			if slices.ContainsFunc(got, func(x Recommendation) bool { return x.Item == want.Item && x.Score == want.Score }) {
				n++
			}
		}
		return n
	}
	found := 0
	for u := 260; u < 300; u++ {
		found += countFound(Request{User: d.User(u).ID, SkipSeen: true})
	}
	if found < 388 {
		t.Errorf("%d of 400 items are found, want 97 %%", found)
	}
	var ids []string
	for i := range d.Meta().Items {
		ids = append(ids, exact.pool.Load().itemID(int32(i)))
	}
	for _, r := range []Request{{Allowed: ids[7980:]}, {Blocked: ids[:7980]}} {
		if r.User = d.User(0).ID; countFound(r) != 10 {
			t.Errorf("with %d allowed and %d blocked items, the answers differ", len(r.Allowed), len(r.Blocked))
		}
	}
}
