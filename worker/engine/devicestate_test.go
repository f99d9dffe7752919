package engine

import (
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

func openWithOptimizer(t *testing.T, name string) *Engine {
	t.Helper()
	spec, err := job.Default("tiny")
	noError(t, err)
	spec.What.Shards, spec.What.Optimizer.Name = testShards, name
	e, err := Open(Config{What: spec.What, Source: testSource{}, Device: openCPU(t, 1)})
	noError(t, err)
	t.Cleanup(func() { e.Close(); noError(t, e.dev.Close()) })
	return e
}

// TestMissingMoment: Lion's state takes a vector less than AdamW's, and has zeros in its place in
// digests, transfers and snapshots.
func TestMissingMoment(t *testing.T) {
	e, adam := openWithOptimizer(t, job.Lion), openWithOptimizer(t, job.AdamW)
	if saved := adam.dev.(*cpu.Device).Used() - e.dev.(*cpu.Device).Used(); saved != 4*e.size {
		t.Errorf("Lion takes %d bytes less than AdamW, want %d", saved, 4*e.size)
	}
	noError(t, e.InitialiseState())
	_, err := e.Step(t.Context(), openGroups(t, 1, false)[0], Work{Shards: []ringleader.Shard{4, 2}})
	noError(t, err)

	words := slices.Repeat([]float32{1}, e.StateWords())
	noError(t, e.ReadWords(1, 0, words))
	want := exact.FinishDigest(exact.HashFloats(words, 0)+exact.HashWords(e.scalars.Words(), uint64(len(words))), 1, e.digest)
	if got := e.FullDigest(); got != want || e.CheckMemory() != nil || !slices.Equal(words[2*e.size:], make([]float32, e.size)) {
		t.Errorf("digest %s, %v; want %s, of words that end with zeros", got, e.CheckMemory(), want)
	}

	joiner := openWithOptimizer(t, job.Lion)
	header, err := e.StateHeader(1)
	noError(t, err)
	transfer := joiner.BeginTransfer()
	transfer.Place(0, littleendian.Bytes(words))
	noError(t, transfer.Finish(header, 1))

	snapshot, err := e.Snapshot(nil)
	noError(t, err)
	noError(t, joiner.LoadState(snapshot))
	if got := joiner.FullDigest(); got != want || len(snapshot.Moment2[0].Data) != e.model.Tensors[0].Len() {
		t.Errorf("digest %s after a snapshot, want %s and second moments", got, want)
	}
}
