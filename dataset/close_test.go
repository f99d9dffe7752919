package dataset_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// TestCloseOthers checks that a cache can lose the files of closed shards, but not those of open
// ones, and that a shard has the same batches after it was closed and opened again.
func TestCloseOthers(t *testing.T) {
	cache := t.TempDir()
	d, err := dataset.Open(ctx, dataset.Dir(write(t, synth.Options{Users: 6000})), cache)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	s, err := dataset.NewSampler(d, job.What{Seed: 7, Shards: 6, UsersPerShard: 4, Steps: 50, Model: recspec.Model{Window: 6}, Loss: recspec.Loss{HorizonDays: 9}, Negatives: recspec.Negatives{InBatch: 10}})
	if err != nil {
		t.Fatal(err)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	countFiles := func() int {
		t.Helper()
		must(dataset.PruneCache(cache, dataset.CacheLimit{Bytes: 1}, time.Now()))
		return len(cacheNames(t, cache))
	}
	batch := func(shard ringleader.Shard) (b dataset.Batch) {
		s.Batch(&b, 3, shard)
		return b
	}
	must(s.OpenAll(ctx))
	first, last, all := batch(0), batch(5), countFiles()
	must(s.CloseOthers(0))
	if left := countFiles(); left >= all || left < 2 {
		t.Errorf("the cache has %d files with one open shard, and %d with all 6", left, all)
	}
	if again := batch(0); !reflect.DeepEqual(again, first) {
		t.Error("the open shard has another batch")
	}
	must(s.OpenShards(ctx, 5))
	if again := batch(5); !reflect.DeepEqual(again, last) {
		t.Error("a shard that was closed and opened has another batch")
	}
}
