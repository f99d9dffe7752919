package engine

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/allreduce/memlink"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
	"github.com/ringleader-dev/ringleader/worker/training"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testSource is a model of a few thousand parameters, whose gradients are testGradients. An engine
// needs no other methods.
type testSource struct {
	training.Source
	after    func(span int) // called after each complete span; may be nil
	outliers bool
	queuing  *queuing // nil: its gradients are no training.Queuer
}

// Model implements training.Source. Spans come from the end of the vector to its start.
func (s testSource) Model() training.Model {
	m := training.Model{Steps: 100, Outliers: s.outliers}
	for i, n := range []int{300, 1, 2000, 70, 1500, 1500, 129, 2500} {
		m.Tensors = append(m.Tensors, training.Tensor{Name: fmt.Sprint(i), Shape: []int{n}, Offset: m.Size(), Decay: i%2 == 0})
	}
	for _, t := range slices.Backward(m.Tensors) {
		m.Spans = append(m.Spans, training.Span{Lo: t.Offset, Hi: t.Offset + t.Len()})
	}
	return m
}

// Init implements training.Source.
func (testSource) Init(params []float32) error {
	copy(params, testGradient(len(params), largeStep, 0))
	return nil
}

// OpenLane implements training.Source.
func (s testSource) OpenLane(l training.Lane) (training.Gradients, error) {
	g := &testGradients{l, s.Model().Spans, s.after}
	if s.queuing != nil {
		return s.queuing.open(g)
	}
	return g, nil
}

// testGradients are gradients that need no data: a function of step, shard and element. Magnitudes
// differ between blocks, elements and steps. Some blocks have no gradient in most steps, and in
// step largeStep all elements are a hundred times as large.
type testGradients struct {
	training.Lane
	spans []training.Span
	after func(span int) // called after each complete span; may be nil
}

const (
	testShards = 9
	largeStep  = 3
)

func testGradient(n int, step ringleader.Step, s ringleader.Shard) []float32 {
	rng := rand.New(rand.NewPCG(uint64(step), uint64(s)))
	g := make([]float32, n)
	for i := range g {
		b := i / exact.BlockElements
		v := rng.NormFloat64() * math.Ldexp(1, -(b*7+i%13)%30)
		if step == largeStep {
			v *= 100
		}
		if b%5 != 2 || (int(step)+b)%4 == 0 {
			g[i] = float32(v)
		}
	}
	return g
}

func (g *testGradients) Gradient(ctx context.Context, step ringleader.Step, s ringleader.Shard, final training.Final) (training.Result, error) {
	values, before := testGradient(g.Grad.N, step, s), make([]float32, g.Grad.N)
	device.Download(g.Lane.Lane, before, g.Grad)
	if i := slices.IndexFunc(before, func(x float32) bool { return x != 0 }); i >= 0 {
		return training.Result{}, fmt.Errorf("element %d of the gradient begins as %g, want 0", i, before[i])
	}
	for i, span := range g.spans {
		device.Upload(g.Lane.Lane, g.Grad.Slice(span.Lo, span.Hi), values[span.Lo:span.Hi])
		if final != nil {
			final(i)
		}
		if g.after != nil {
			g.after(i)
		}
		if err := ctx.Err(); err != nil {
			return training.Result{}, err
		}
	}
	return training.Result{Count: 3, Loss: 1, Examples: 3, Ledger: uint64(s)}, nil
}

func (*testGradients) Close() {}

// separate is a device whose memory the host cannot access, like that of a GPU.
type separate struct{ device.Device }

// openTestEngine opens an engine on the host's processor.
func openTestEngine(t *testing.T, reduction string, lanes, bucketSize int, after func(span int)) *Engine {
	t.Helper()
	return openTestEngineOn(t, openCPU(t, lanes), reduction, bucketSize, after)
}

func openCPU(t *testing.T, lanes int) device.Device {
	t.Helper()
	dev, err := cpu.Open(cpu.Options{Lanes: lanes})
	noError(t, err)
	return dev
}

// withOutliers is what tests append to a reduction for a model with outliers.
const withOutliers = " with outliers"

// openTestEngineOn opens an engine with a testSource.
func openTestEngineOn(t *testing.T, dev device.Device, reduction string, bucketSize int, after func(span int)) *Engine {
	t.Helper()
	return openEngineOf(t, testSource{after: after}, dev, reduction, bucketSize)
}

func openEngineOf(t *testing.T, source testSource, dev device.Device, reduction string, bucketSize int) *Engine {
	t.Helper()
	spec, err := job.Default("tiny")
	noError(t, err)
	what := spec.What
	reduction, source.outliers = strings.CutSuffix(reduction, withOutliers)
	what.Reduction, what.Shards, what.Optimizer.LR = reduction, testShards, 1e-3
	e, err := openWithBuckets(Config{What: what, Source: source, Device: dev}, bucketSize)
	noError(t, err)
	t.Cleanup(func() { e.Close(); noError(t, dev.Close()) })
	noError(t, e.InitialiseState())
	return e
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// member is an engine in a gang.
type member struct {
	*Engine
	group   *allreduce.Group
	shards  []ringleader.Shard
	widened []ringleader.Step // steps that took a second pass
}

func (m *member) step(t *testing.T) (Result, error) {
	r, err := m.Step(t.Context(), m.group, Work{Shards: m.shards})
	if r.Widened {
		m.widened = append(m.widened, m.StateStep())
	}
	return r, err
}

// openGroups returns the groups of n members, which are closed at the end of the test. With
// longSums, neighbouring buckets travel together.
func openGroups(t *testing.T, n int, longSums bool) []*allreduce.Group {
	t.Helper()
	links := make([][2]*memlink.Link, n)
	for r := range links {
		links[r][0], links[r][1] = memlink.Pair()
	}
	groups := make([]*allreduce.Group, n)
	for r := range groups {
		cfg := allreduce.DefaultConfig()
		cfg.Generation, cfg.Rank, cfg.Size = 1, ringleader.Rank(r), n
		if !longSums {
			cfg.LongSegment = 0
		}
		cfg.Hang, cfg.Assemble = time.Minute, time.Minute // a member may wait for a processor
		var next, prev allreduce.Link
		if n > 1 {
			next, prev = links[r][0], links[(r+n-1)%n][1]
		}
		group, err := allreduce.NewGroup(cfg, next, prev)
		noError(t, err)
		t.Cleanup(func() { group.Close(nil) })
		groups[r] = group
	}
	return groups
}

// openGang gives the shards to n members at random. The number of lanes of each is random, too, and
// whether the host can access the device's memory.
func openGang(t *testing.T, rng *rand.Rand, reduction string, n, bucketSize int) []*member {
	t.Helper()
	var gang []*member
	for _, group := range openGroups(t, n, rng.IntN(2) == 0) {
		dev := openCPU(t, 1+rng.IntN(3))
		if rng.IntN(2) == 0 {
			dev = separate{dev}
		}
		gang = append(gang, &member{Engine: openTestEngineOn(t, dev, reduction, bucketSize, nil), group: group})
	}
	for _, s := range rng.Perm(testShards) {
		r := rng.IntN(n)
		gang[r].shards = append(gang[r].shards, ringleader.Shard(s))
	}
	return gang
}

// trainGang makes steps and returns the digest of the state, which must be the same in all members.
func trainGang(t *testing.T, gang []*member, steps int) ringleader.Digest {
	t.Helper()
	var all errgroup.Group
	for _, m := range gang {
		all.Go(func() error {
			for range steps {
				if _, err := m.step(t); err != nil {
					return err
				}
			}
			return nil
		})
	}
	noError(t, all.Wait())
	for r, m := range gang {
		if got, want := m.Digest(), gang[0].Digest(); got != want || !slices.Equal(m.widened, gang[0].widened) {
			t.Fatalf("rank %d has state %s after second passes of %v, rank 0 %s after %v", r, got, m.widened, want, gang[0].widened)
		}
	}
	return gang[0].Digest()
}
