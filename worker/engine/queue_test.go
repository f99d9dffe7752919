package engine

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"unsafe"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// queuing gives a testSource the same gradients as a training.Queuer. The loss of shard s is s+1.
type queuing struct {
	spoil  func(s ringleader.Shard, gradient []float32) // may be nil
	queued atomic.Int64
}

type queuedGradients struct {
	*testGradients
	*queuing
	loss device.F64
}

func (q *queuing) open(g *testGradients) (training.Gradients, error) {
	loss, err := device.Alloc[float64](g.Device, 1)
	return &queuedGradients{g, q, loss}, err
}

func (g *queuedGradients) Close() { g.Device.Free(g.loss.Addr) }
func (*queuedGradients) Reload()  {}

func (g *queuedGradients) QueueGradient(_ context.Context, step ringleader.Step, s ringleader.Shard, final training.Final) (training.Queued, error) {
	g.queued.Add(1)
	values := testGradient(g.Grad.N, step, s)
	if g.spoil != nil {
		g.spoil(s, values)
	}
	device.Upload(g.Lane.Lane, g.loss, []float64{float64(s + 1)})
	for i, span := range g.spans {
		device.Upload(g.Lane.Lane, g.Grad.Slice(span.Lo, span.Hi), values[span.Lo:span.Hi])
		if final != nil {
			final(i)
		}
	}
	return training.Queued{Result: training.Result{Count: 3, Examples: 3, Ledger: uint64(s)}, LossAt: g.loss}, nil
}

// openQueuingGang opens members whose lanes queue their shards, on the devices of open.
func openQueuingGang(t *testing.T, q *queuing, reduction string, size int, open func(lanes int) device.Device) (gang []*member) {
	for rank, group := range openGroups(t, size, false) {
		m := &member{Engine: openEngineOf(t, testSource{queuing: q}, open(1+rank), reduction, 1024), group: group}
		for s := rank; s < testShards; s += size {
			m.shards = append(m.shards, ringleader.Shard(s))
		}
		gang = append(gang, m)
	}
	return gang
}

func separateCPUs(t *testing.T) func(int) device.Device {
	return func(lanes int) device.Device { return separate{openCPU(t, lanes)} }
}

// TestQueuedShards compares with lanes that wait for each shard, also in repeated passes.
func TestQueuedShards(t *testing.T) {
	for _, reduction := range []string{"exact64", "exact32", "exact16"} {
		waiting := openGang(t, rand.New(rand.NewPCG(1, 2)), reduction, 1, 1024)
		want := trainGang(t, waiting, largeStep+2)
		for size := 1; size <= 3; size++ {
			q := &queuing{}
			gang := openQueuingGang(t, q, reduction, size, separateCPUs(t))
			if got := trainGang(t, gang, largeStep+2); got != want || !slices.Equal(gang[0].widened, waiting[0].widened) || q.queued.Load() == 0 {
				t.Errorf("%s on %d members: state %s after %d queued shards, want %s", reduction, size, got, q.queued.Load(), want)
			}
		}
	}
}

// TestQueuedFaults: the error names the first shard and its first tensor, whatever the later ones
// have.
func TestQueuedFaults(t *testing.T) {
	nan := float32(math.NaN())
	for _, first := range []ringleader.Shard{0, 4, testShards - 2} {
		q := &queuing{spoil: func(s ringleader.Shard, gradient []float32) {
			switch s {
			case first:
				gradient[2400], gradient[7000] = nan, nan
			case testShards - 1:
				gradient[0] = nan
			}
		}}
		_, err := openQueuingGang(t, q, "exact64", 1, separateCPUs(t))[0].step(t)
		if want := fmt.Sprintf("step 1: NaN in the gradient of shard %d, first in tensor 4 (and in 1 more shards)", first); fmt.Sprint(err) != want {
			t.Errorf("error %v, want %s", err, want)
		}
		if got := q.queued.Load(); got != testShards+1 {
			t.Errorf("%d gradients, want one more than the %d shards", got, testShards)
		}
	}
}

// counting is a device with memory of its own, whose lanes count their waits.
type counting struct {
	separate
	waits *atomic.Int64
}

type countingLane struct {
	device.Lane
	waits *atomic.Int64
}

func (d counting) NewLane(heartbeat *atomic.Uint64) (device.Lane, error) {
	l, err := d.separate.NewLane(heartbeat)
	return countingLane{l, d.waits}, err
}

func (l countingLane) Sync() error {
	l.waits.Add(1)
	return l.Lane.Sync()
}

func (l countingLane) Download(dst unsafe.Pointer, src uintptr, bytes int) {
	l.waits.Add(1)
	l.Lane.Download(dst, src, bytes)
}

func (l countingLane) QueueUpload(dst uintptr, src unsafe.Pointer, bytes int) {
	l.Lane.Upload(dst, src, bytes)
}

func (l countingLane) QueueDownload(dst unsafe.Pointer, src uintptr, bytes int) {
	l.Lane.Download(dst, src, bytes)
}

func (l countingLane) Mark() func() { return func() { l.waits.Add(1) } }

func TestQueuedShardsDoNotWait(t *testing.T) {
	var waits atomic.Int64
	m := openQueuingGang(t, &queuing{}, "exact64", 1, func(int) device.Device { return counting{separate{openCPU(t, 1)}, &waits} })[0]
	var counts []int64
	for _, n := range []int{1, testShards} {
		waits.Store(0)
		r, err := m.Step(t.Context(), m.group, Work{Shards: m.shards[:n]})
		noError(t, err)
		if want := float64(n * (n + 1) / 2); r.Loss() != want {
			t.Errorf("%d shards have the loss %v, want %v", n, r.Loss(), want)
		}
		counts = append(counts, waits.Load())
	}
	if counts[0] == 0 || counts[1] != counts[0] {
		t.Errorf("steps with 1 and %d shards wait %v times, want the same", testShards, counts)
	}
}
