package engine

import (
	"context"
	"errors"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// TestSameBits: state and second passes do not depend on the number of members and lanes, the
// placement and order of shards, or the size of buckets.
func TestSameBits(t *testing.T) {
	rng := rand.New(rand.NewPCG(12, 12))
	for _, reduction := range []string{"exact64", "exact32", "exact16", "exact32" + withOutliers, "exact24" + withOutliers, "exact16" + withOutliers} {
		alone := openGang(t, rng, reduction, 1, 1<<20)
		want, widened := trainGang(t, alone, 6), alone[0].widened
		narrow, outliers := reduction != "exact64", strings.HasSuffix(reduction, withOutliers)
		if narrow != slices.Contains(widened, 1) || (narrow && !outliers) != slices.Contains(widened, largeStep+1) {
			t.Errorf("%s: steps %v took a second pass; want step 1 among them if words are narrow, and step %d if there are no outliers", reduction, widened, largeStep+1)
		}
		for range 3 {
			n, bucketSize := 2+rng.IntN(3), exact.BlockElements*(1+rng.IntN(20))
			gang := openGang(t, rng, reduction, n, bucketSize)
			if got := trainGang(t, gang, 6); got != want || !slices.Equal(gang[0].widened, widened) {
				t.Errorf("%s: %d members, buckets of %d: state %s, alone %s; second passes %v, alone %v", reduction, n, bucketSize, got, want, gang[0].widened, widened)
			}
		}
	}
}

// TestHooks: both passes of a step raise the flags that the first has asked for, and an error of
// Agree leaves the state as it was.
func TestHooks(t *testing.T) {
	m := openGang(t, rand.New(rand.NewPCG(3, 3)), "exact32", 1, 4096)[0]
	before, asked, passes := m.FullDigest(), 0, 0
	refused := errors.New("refused")
	work := Work{Shards: m.shards,
		Flags: func() []exact.Flag { asked++; return []exact.Flag{exact.FlagPause} },
		Agree: func(_ context.Context, tr *exact.Trailer) error {
			if passes++; !tr.Raised(exact.FlagPause) {
				t.Errorf("pass %d does not raise the flag", passes)
			}
			if passes == 4 { // the second pass of the second try
				return refused
			}
			return nil
		}}
	r, err := m.Step(t.Context(), m.group, work)
	noError(t, err)
	if !r.Widened || asked != 1 || passes != 2 {
		t.Errorf("widened %v, asked for flags %d times in %d passes; want true, 1 and 2", r.Widened, asked, passes)
	}
	noError(t, m.InitialiseState())
	if _, err := m.Step(t.Context(), m.group, work); !errors.Is(err, refused) || m.FullDigest() != before {
		t.Errorf("refused step ended with %v in state %s, want %s", err, m.FullDigest(), before)
	}
}

// TestErrorBound: the mean differs from the true mean by at most the codec's bound.
func TestErrorBound(t *testing.T) {
	for _, reduction := range []string{"exact64", "exact32", "exact16", "exact32" + withOutliers, "exact24" + withOutliers, "exact16" + withOutliers} {
		m := openGang(t, rand.New(rand.NewPCG(1, 1)), reduction, 1, 4*exact.BlockElements)[0]
		for step := range ringleader.Step(largeStep + 2) {
			r, err := m.step(t)
			noError(t, err)
			n := m.model.Size()
			got, sum, largest := make([]float32, n), make([]float64, n), make([]float64, n)
			// the mean gradient that the update has read, before it was clipped
			device.Download(m.lanes[0].ops, got, m.lanes[0].grad)
			for s := range ringleader.Shard(testShards) {
				for i, v := range testGradient(n, step, s) {
					sum[i] += float64(v)
					b := i / exact.BlockElements * exact.BlockElements
					largest[b] = max(largest[b], math.Abs(float64(v)))
				}
			}
			for i, v := range got {
				b := i / exact.BlockElements * exact.BlockElements
				bound := boundOf(reduction, largest[b], sum[i])
				if d := math.Abs(float64(v)*float64(r.ValidUsers()) - sum[i]); !(d <= bound) {
					t.Fatalf("%s, step %d, element %d: the sum is off by %g, want at most %g", reduction, step, i, d, bound)
				}
			}
		}
	}
}

// boundOf returns how far a sum may be from the true one: the rounding of each shard's gradient,
// and the rounding of sum and mean to float32. A block's exponent is at most room + 1 bits above
// the block's largest element of this step or of the step before. With outliers, a block without
// earlier gradient has an exponent that follows from the largest element of all blocks.
func boundOf(reduction string, largest, sum float64) float64 {
	last := 3 * math.Abs(sum) * 0x1p-24
	reduction, outliers := strings.CutSuffix(reduction, withOutliers)
	narrow := func(words, room int) float64 {
		fraction := exact.Fraction(words, testShards)
		e := math.Ceil(math.Log2(largest)) + float64(room) + 10 // steps differ by less than 11
		if outliers {
			e = max(e, 10-float64(fraction/3)) // no element is 2^10 or more
		}
		return testShards*math.Exp2(max(e, exact.MinExponent+1)-float64(fraction)-1) + last
	}
	switch reduction {
	case "exact64":
		return testShards*0x1p-49 + last
	case "exact32":
		return narrow(32, 6)
	default:
		return narrow(16, 4)
	}
}

// TestForkedExponents: a job can continue from the state of a job without exponents, and the other
// way round.
func TestForkedExponents(t *testing.T) {
	from, to := openTestEngine(t, "exact64", 1, 1<<20, nil), openTestEngine(t, "exact32", 1, 1<<20, nil)
	st, err := from.Snapshot(nil)
	noError(t, err)
	if st.Exponents != nil {
		t.Errorf("%d exponents in a state of exact64", len(st.Exponents))
	}
	noError(t, to.LoadState(st))
	st, err = to.Snapshot(nil)
	noError(t, err)
	if !slices.Equal(st.Exponents, exact.FirstExponents(exact.Blocks(to.model.Size()))) {
		t.Error("a fork from a state without exponents does not begin with the first ones")
	}
	noError(t, from.LoadState(st))
	if st.Digest() != to.Digest() {
		t.Errorf("the engine's digest is %s, the state's %s", to.Digest(), st.Digest())
	}
}

// TestInterruptedStep: when ctx ends, Step stops in the middle of a shard, and the next Step gives
// the same bits as without the interruption.
func TestInterruptedStep(t *testing.T) {
	for _, reduction := range []string{"exact64", "exact32", "exact24", "exact16"} {
		ctx, cancel := context.WithCancel(t.Context())
		spans, stopAt := 0, 0
		after := func(int) {
			if spans++; spans == stopAt {
				cancel()
			}
		}
		e, fresh := openTestEngine(t, reduction, 1, exact.BlockElements, after), openTestEngine(t, reduction, 1, exact.BlockElements, nil)
		stopAt = e.sum.spans() + 2 // in the middle of the second shard
		group, work := openGroups(t, 1, false)[0], Work{Shards: []ringleader.Shard{4, 2, 7}}
		if _, err := e.Step(ctx, group, work); !errors.Is(err, context.Canceled) || spans != stopAt {
			t.Errorf("%s: after %d spans of three shards of %d: %v, want it to end at %d", reduction, spans, e.sum.spans(), err, stopAt)
		}
		for _, e := range []*Engine{e, fresh} {
			_, err := e.Step(t.Context(), group, work)
			noError(t, err)
		}
		if got, want := e.Digest(), fresh.Digest(); got != want {
			t.Errorf("%s: state %s after an interrupted step, want %s", reduction, got, want)
		}
	}
}

// tappedCodec tells which buckets are summed over members.
type tappedCodec struct {
	codec
	sent chan uint32
}

func (c tappedCodec) sumOverMembers(ctx context.Context, group *allreduce.Group, step ringleader.Step, b bucket) error {
	c.sent <- uint32(b.number)
	return c.codec.sumOverMembers(ctx, group, step, b)
}

// TestSumEarly: finished buckets of a lane's last shard travel while the rest of the shard is
// computed. None travels before the last shard.
func TestSumEarly(t *testing.T) {
	var s *gradientSum
	var spans int // complete, of both shards
	sent, order := make(chan uint32, 1000), []uint32(nil)
	completeAfter := func(spans int) int {
		return len(cutBuckets(s.engine.size, exact.BlockElements, s.engine.model.Spans[:spans]))
	}
	after := func(span int) {
		if spans++; spans <= s.spans() { // the first shard
			if n := s.completeBuckets(); n != 0 {
				t.Errorf("%d buckets are complete after %d spans of the first of two shards", n, spans)
			}
			return
		}
		// The buckets of the last span may travel after the shard.
		for span+1 < s.spans() && len(order) < completeAfter(span+1) {
			order = append(order, <-sent)
		}
	}
	e, other := openTestEngine(t, "exact64", 1, exact.BlockElements, after), openTestEngine(t, "exact64", 1, exact.BlockElements, nil)
	s = e.sum
	s.codec = tappedCodec{s.codec, sent}
	var gang errgroup.Group
	groups := openGroups(t, 2, false)
	for i, m := range []*member{{Engine: e, group: groups[0], shards: []ringleader.Shard{4, 2}}, {Engine: other, group: groups[1]}} {
		gang.Go(func() error {
			_, err := m.step(t)
			if err != nil {
				groups[i].Close(err)
			}
			return err
		})
	}
	noError(t, gang.Wait())
	if early := completeAfter(s.spans() - 1); early < len(s.buckets)/2 {
		t.Errorf("%d of %d buckets are complete before the last span", early, len(s.buckets))
	}
	for close(sent); len(sent) > 0; {
		order = append(order, <-sent)
	}
	for i, b := range s.buckets {
		if len(order) != len(s.buckets) || order[i] != uint32(b.number) {
			t.Fatalf("buckets travelled in the order %v, want %v", order, s.buckets)
		}
	}
}

// TestJoinBuckets: neighbours in memory travel together until the sum is long enough.
func TestJoinBuckets(t *testing.T) {
	buckets := []bucket{{5, 50, 57}, {4, 40, 50}, {3, 30, 40}, {0, 0, 10}, {1, 10, 20}, {2, 20, 30}}
	for _, c := range []struct {
		first, elements int
		want            bucket
		end             int
	}{
		{0, 0, bucket{5, 50, 57}, 1},
		{0, 17, bucket{5, 40, 57}, 2},
		{0, 18, bucket{5, 30, 57}, 3},
		{0, 100, bucket{5, 30, 57}, 3}, // bucket 0 is no neighbour
		{3, 100, bucket{0, 0, 30}, 6},
		{5, 100, bucket{2, 20, 30}, 6},
	} {
		if got, end := joinBuckets(buckets, c.first, c.elements); got != c.want || end != c.end {
			t.Errorf("from %d, %d elements: %v until %d, want %v until %d", c.first, c.elements, got, end, c.want, c.end)
		}
	}
}

// TestSumOnDevice: a member that is alone keeps the sum in the memory of its device, with the same
// bits, and notices a change of the sum.
func TestSumOnDevice(t *testing.T) {
	group, work := openGroups(t, 1, false)[0], Work{Shards: []ringleader.Shard{4, 2, 7}}
	for _, reduction := range []string{"exact64", "exact32", "exact24", "exact16"} {
		onHost := openTestEngine(t, reduction, 1, 4*exact.BlockElements, nil)
		onDevice := openTestEngineOn(t, separate{openCPU(t, 1)}, reduction, 4*exact.BlockElements, nil)
		for range 2 {
			for _, e := range []*Engine{onHost, onDevice} {
				_, err := e.Step(t.Context(), group, work)
				noError(t, err)
			}
		}
		if got, want := onDevice.Digest(), onHost.Digest(); got != want {
			t.Errorf("%s: state %s with the sum on the device, %s on the host", reduction, got, want)
		}
	}
	e := openTestEngineOn(t, separate{openCPU(t, 1)}, "exact64", 4*exact.BlockElements, nil)
	work.Flags = func() []exact.Flag {
		sum := e.sum.codec.(fixedPoint).lanes[0]
		device.Upload(e.lanes[0].ops, sum.Slice(1500, 1501), []int64{1 << 62})
		return nil
	}
	if _, err := e.Step(t.Context(), group, work); err == nil || !strings.Contains(err.Error(), "changed in memory") {
		t.Errorf("a sum that changed gives the error %v", err)
	}
}

// TestErrorStopsLanes: one lane fails, and another lane computes a shard. The other lane takes no
// more shards, so that the gang learns of the error soon.
func TestErrorStopsLanes(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		e, broken, computed := &Engine{lanePool: lanePool{lanes: []*lane{{index: 0}, {index: 1}}}, reserved: 2}, errors.New("broken"), 0
		err := e.spreadShards(t.Context(), make([]ringleader.Shard, 100), func(l *lane, mine iter.Seq[ringleader.Shard], _ func() bool) error {
			for range mine {
				if l.index == 0 {
					return broken
				}
				<-time.After(time.Second)
				computed++
			}
			return nil
		})
		if !errors.Is(err, broken) || computed > 1 {
			t.Errorf("%v, after %d shards of the other lane", err, computed)
		}
	})
}
