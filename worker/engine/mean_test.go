package engine

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"unsafe"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// chunkedSource is a testSource of more than two chunks, whose borders are not those of its
// buckets.
type chunkedSource struct{ testSource }

const (
	chunkedSize   = 2*device.ChunkElements + 1000
	chunkedBucket = 300 * exact.BlockElements
)

func (s chunkedSource) Model() training.Model {
	return training.Model{
		Steps: 100, Outliers: s.outliers,
		Tensors: []training.Tensor{{Name: "all", Shape: []int{chunkedSize}}},
		Spans:   []training.Span{{Lo: chunkedBucket, Hi: chunkedSize}, {Hi: chunkedBucket}},
	}
}

func (s chunkedSource) OpenLane(l training.Lane) (training.Gradients, error) {
	return &testGradients{Lane: l, spans: s.Model().Spans}, nil
}

// openChunkedGang opens a member of a chunkedSource on each device, and deals the shards to them.
func openChunkedGang(t *testing.T, reduction string, shards int, devices ...device.Device) (gang []*member) {
	t.Helper()
	spec, err := job.Default("tiny")
	noError(t, err)
	reduction, outliers := strings.CutSuffix(reduction, withOutliers)
	spec.What.Reduction, spec.What.Shards = reduction, shards
	for r, group := range openGroups(t, len(devices), true) {
		e, err := openWithBuckets(Config{What: spec.What, Source: chunkedSource{testSource{outliers: outliers}}, Device: devices[r]}, chunkedBucket)
		noError(t, err)
		t.Cleanup(func() { e.Close(); noError(t, devices[r].Close()) })
		noError(t, e.InitialiseState())
		gang = append(gang, &member{Engine: e, group: group})
	}
	for s := range shards {
		m := gang[s%len(gang)]
		m.shards = append(m.shards, ringleader.Shard(s))
	}
	return gang
}

// plainDevice has memory of its own, and only the operators that every device has.
type plainDevice struct{ device.Device }

func (d plainDevice) NewLane(heartbeat *atomic.Uint64) (device.Lane, error) {
	l, err := d.Device.NewLane(heartbeat)
	return struct{ device.Lane }{l}, err
}

// TestFusedPassesKeepBits: fused operators, lanes and helpers give the state of plain operators.
func TestFusedPassesKeepBits(t *testing.T) {
	slowtest.Mark(t)
	for _, reduction := range []string{"exact64", "exact32", "exact32" + withOutliers} {
		const shards, steps = 3, largeStep + 1
		want := trainGang(t, openChunkedGang(t, reduction, shards, plainDevice{openCPU(t, 1)}), steps)
		helped, err := cpu.Open(cpu.Options{Lanes: 1, Threads: 3})
		noError(t, err)
		for _, devices := range [][]device.Device{{openCPU(t, 2)}, {helped, plainDevice{openCPU(t, 2)}}} {
			if got := trainGang(t, openChunkedGang(t, reduction, shards, devices...), steps); got != want {
				t.Errorf("%s on %d members: state %s, want %s", reduction, len(devices), got, want)
			}
		}
	}
}

// TestMeanAfterRecomputedShards: a shard that is computed again overwrites the mean in its lane.
func TestMeanAfterRecomputedShards(t *testing.T) {
	want := trainGang(t, openChunkedGang(t, "exact64", 2, openCPU(t, 2)), 1)
	m := openChunkedGang(t, "exact64", 2, openCPU(t, 2))[0]
	_, err := m.Step(t.Context(), m.group, Work{Shards: m.shards, Agree: func(ctx context.Context, _ *exact.Trailer) error {
		_, err := m.RecomputeShards(ctx, m.shards[:1])
		return err
	}})
	if got := m.Digest(); err != nil || got != want {
		t.Errorf("state %s, %v; want %s", got, err, want)
	}
}

// flippingCodec flips a bit of a word on the host when the ring is about to read it: after the
// totals have been taken, and without a wrong checksum.
type flippingCodec struct {
	fixedPoint
	at int
}

func (c flippingCodec) sumOverMembers(ctx context.Context, group *allreduce.Group, step ringleader.Step, b bucket) error {
	if b.lo <= c.at && c.at < b.hi {
		c.host[c.at] ^= 1
	}
	return c.fixedPoint.sumOverMembers(ctx, group, step, b)
}

// TestFlipsInTheRing: the totals refuse a flipped bit wherever it lies, and no member applies it.
func TestFlipsInTheRing(t *testing.T) {
	gang := openChunkedGang(t, "exact64", 2, openCPU(t, 1), plainDevice{openCPU(t, 1)})
	for i, at := range []int{0, chunkedBucket - 1, chunkedBucket, chunkedSize - 1} {
		faulty := gang[i%2].sum
		right := faulty.codec.(fixedPoint)
		faulty.codec = flippingCodec{right, at}
		var both sync.WaitGroup
		for r, m := range gang {
			both.Go(func() {
				if _, err := m.step(t); err == nil || !strings.Contains(err.Error(), "check bucket") || m.StateStep() != 0 {
					t.Errorf("element %d, rank %d: %v at step %d, want a wrong bucket at step 0", at, r, err, m.StateStep())
				}
			})
		}
		both.Wait()
		faulty.codec = right
	}
}

// TestFlipInTheWindow: a bit of a sum flips in shared memory, after the one pass has written it.
// The member that reads it applies nothing, and no other member has a wrong state.
func TestFlipInTheWindow(t *testing.T) {
	right := openChunkedGang(t, "exact64", 2, openCPU(t, 1))[0]
	_, err := right.step(t)
	noError(t, err)
	gang := openChunkedGang(t, "exact64", 2, openCPU(t, 1), openCPU(t, 1))
	w := gang[1].sum.codec.(fixedPoint).words
	w.uploader = flippingLane{w.uploader}
	var both sync.WaitGroup
	for r, m := range gang {
		m.group.AllowOnePass(2)
		both.Go(func() {
			_, err := m.step(t)
			refused := err != nil && strings.Contains(err.Error(), "check bucket") && m.StateStep() == 0
			if added, _ := m.group.OnePass(); added == 0 || !refused && (r == 1 || m.Digest() != right.Digest()) {
				t.Errorf("rank %d: %v at step %d, after %d bytes in one pass", r, err, m.StateStep(), added)
			}
		})
	}
	both.Wait()
}

// flippingLane flips a bit of the host's memory before it uploads that.
type flippingLane struct{ device.Lane }

func (l flippingLane) Upload(dst uintptr, src unsafe.Pointer, bytes int) {
	*(*byte)(src) ^= 1
	l.Lane.Upload(dst, src, bytes)
}

// TestHostTooSmall: the error names the memory that is missing beside a device.
func TestHostTooSmall(t *testing.T) {
	w := &words[int64]{dev: separate{openCPU(t, 1)}}
	if err := w.reserveHost(1 << 50); !errors.As(err, new(*device.OutOfMemory)) || !strings.Contains(err.Error(), "the host of cpu") {
		t.Errorf("%v, want too little memory on the host", err)
	}
}
