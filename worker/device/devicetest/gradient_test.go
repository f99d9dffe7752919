package devicetest

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// newHostEnv returns an environment that only draws numbers.
func newHostEnv(t *testing.T) *env { return &env{TB: t, rng: rand.New(rand.NewPCG(1, 2))} }

func wantGradient(t *testing.T, name string, got []float64, f func() float64, x []float64) {
	t.Helper()
	for i, want := range numericGradient(f, x) {
		if !(math.Abs(got[i]-want) <= 1e-6) {
			t.Fatalf("%s: element %d is %v, finite differences give %v", name, i, got[i], want)
		}
	}
}

func TestAttentionGradient(t *testing.T) {
	const width, heads = 6, 2
	e, causal := newHostEnv(t), device.Segments{Host: []int32{0, 3, 3, 4, 11}}
	for name, seg := range map[string]device.Segments{"causal": causal, "mutual": mutual(causal)} {
		qkv, dout := toFloat64(e.normalFloats(tokenCount(seg)*3*width, 1)), toFloat64(e.normalFloats(tokenCount(seg)*width, 1))
		wantGradient(t, name, attentionGradientOf(qkv, dout, seg, heads, width), func() float64 {
			out, _ := attentionOf(qkv, seg, heads, width)
			return dotProduct(out, dout)
		}, qkv)
	}
}

func TestLossGradients(t *testing.T) {
	e := newHostEnv(t)
	for _, maskAll := range []bool{false, true} {
		p := e.newProblem(shape{segments: []int{4, 0, 1, 7}, positives: []int{5, 2, 1, 9}, dim: 3, pool: 9, items: 14, maskAll: maskAll})
		users, items, invTau := toFloat64(p.users.v), toFloat64(p.items.v), float64(p.invTau)
		loss := func() float64 { return p.lossOf(users, items, invTau) }
		if loss() == 0 {
			t.Fatal("the problem has no positives")
		}
		dUsers, dItems := p.gradientsOf(users, items, invTau)
		wantGradient(t, "dUsers", dUsers, loss, users)
		wantGradient(t, "dItems", dItems, loss, items)
	}
}
