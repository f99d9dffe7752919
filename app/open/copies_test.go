package open_test

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/kept"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/removal"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/coordinator/state"
)

// listingStore is the store as a worker has it, which lists each file before it writes the file.
type listingStore struct {
	memoryStore
	list *written.Writer // nil: a version that made no lists
}

func (s listingStore) Put(ctx context.Context, name string, body io.ReadSeeker, size int64, sum []byte, ifAbsent bool) error {
	if s.list != nil {
		if err := s.list.Announce(ctx, s.memoryStore, name, size); err != nil {
			return err
		}
	}
	return s.memoryStore.Put(ctx, name, body, size, sum, ifAbsent)
}

func (w *world) Link(checkpoint string) {
	w.links = append(w.links, runstore.Link{Name: "production", Checkpoint: checkpoint})
}

// Copy writes each file again, in a random order, and then does what `coordinator move-stores`
// does. Half of the copies get times from before all jobs, as some archives give them.
func (w *world) Copy() {
	ctx := w.t.Context()
	for _, l := range w.links {
		err := runstore.KeepLinked(ctx, w.store, l)
		if errors.Is(err, checkpoints.ErrCorrupt) {
			return // the move is refused
		}
		must(w.t, err)
	}
	w.links = nil
	files, err := w.store.List(ctx, "")
	must(w.t, err)
	random := rand.New(rand.NewPCG(uint64(len(files)), uint64(w.commands)))
	for _, i := range random.Perm(len(files)) {
		w.store.Set(files[i].Name, w.store.Bytes(files[i].Name))
		advanceClock(time.Second)
	}
	if random.IntN(2) == 0 {
		w.store.Age(24 * time.Hour)
	}
}

// DeleteJobs does what a leader does when the last job of a store is deleted.
func (w *world) DeleteJobs() (keys []string) {
	ctx := w.t.Context()
	var jobs []removal.Job
	for j := range w.cluster.View().Jobs() {
		described := w.submitted[j.Key]
		for _, c := range state.ListCheckpoints(j) {
			described.Checkpoints = append(described.Checkpoints, c.Directory)
		}
		jobs, keys = append(jobs, described), append(keys, j.Key)
		must(w.t, w.store.Delete(ctx, kept.NameJob(described.ID)))
	}
	for _, key := range keys {
		w.Remove(key)
	}
	marks, err := kept.Read(ctx, w.store)
	must(w.t, err)
	content, err := removal.Read(ctx, w.store, nil, jobs)
	must(w.t, err)
	if len(jobs) == 0 || len(marks) > 0 || content.FindContinuation() != "" {
		return keys
	}
	gone, _, _ := content.SortFiles()
	for _, f := range gone {
		must(w.t, w.store.Delete(ctx, f.Name))
	}
	return keys
}
