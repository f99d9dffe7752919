package engine

import (
	"context"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// withStatistics are gradients whose first tensor is a statistic. Shard s has s+1 examples.
type withStatistics struct {
	*testGradients
	values func(s ringleader.Shard) []float32
}

func (g withStatistics) Gradient(ctx context.Context, step ringleader.Step, s ringleader.Shard, final training.Final) (training.Result, error) {
	res, err := g.testGradients.Gradient(ctx, step, s, func(span int) {
		if values := g.values(s); span == len(g.spans)-1 {
			device.Upload(g.Lane.Lane, g.Grad.Slice(0, len(values)), values)
		}
		final(span)
	})
	res.Examples = int(s) + 1
	return res, err
}

func openGangWithStatistics(t *testing.T, reduction string, n int, values func(ringleader.Shard) []float32) []*member {
	gang := openGang(t, rand.New(rand.NewPCG(5, uint64(n))), reduction, n, 1024)
	for _, m := range gang {
		m.model.Tensors[0].Decay = false
		m.state.(*deviceState).optimizer, _ = training.NewOptimizer(m.what.Optimizer, m.model.Tensors)
		m.statistics.tensors = m.model.Tensors[:1]
		for _, l := range m.lanes {
			l.gradients = withStatistics{l.gradients.(*testGradients), values}
		}
	}
	return gang
}

// TestStatisticsAreMeans uses values from 2^-20 to 2^40, and a step with a second pass.
func TestStatisticsAreMeans(t *testing.T) {
	values := func(s ringleader.Shard) []float32 {
		rng, x := rand.New(rand.NewPCG(1, uint64(s))), make([]float32, 300)
		for i := range x {
			x[i] = float32(math.Ldexp(rng.NormFloat64(), i%61-20))
		}
		return x
	}
	want := make([]float64, 300)
	for s := range ringleader.Shard(testShards) {
		for i, x := range values(s) {
			want[i] += float64(x) * float64(s+1) / (testShards * (testShards + 1) / 2)
		}
	}
	for _, reduction := range []string{"exact64", "exact16"} {
		one, three := openGangWithStatistics(t, reduction, 1, values), openGangWithStatistics(t, reduction, 3, values)
		if a, b := trainGang(t, one, largeStep+1), trainGang(t, three, largeStep+1); a != b {
			t.Errorf("%s: state %s on 1 member, %s on 3", reduction, a, b)
		}
		state, err := three[1].Snapshot(nil)
		noError(t, err)
		for i, got := range state.Params[0].Data {
			if math.Abs(float64(got)-want[i]) > 0x1p-23*math.Abs(want[i])+0x1p-48 {
				t.Fatalf("%s: statistic %d is %g, want %g", reduction, i, got, want[i])
			}
		}
	}
}

func TestStatisticsOutOfRange(t *testing.T) {
	for _, x := range []float32{float32(math.NaN()), -1e20} {
		m := openGangWithStatistics(t, "exact32", 1, func(ringleader.Shard) []float32 { return []float32{x} })[0]
		before := m.FullDigest()
		if _, err := m.step(t); !training.IsJobError(err) || !strings.Contains(err.Error(), "want a magnitude below") {
			t.Errorf("a statistic of %g gives the error %v", x, err)
		}
		if m.FullDigest() != before {
			t.Errorf("a statistic of %g has changed the state", x)
		}
	}
}
