package engine

import (
	"math"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
	"github.com/ringleader-dev/ringleader/worker/training/offload"
)

// TestFloatSumsDependOnMembers shows that TestSameBits can fail: if gradients are summed as floats,
// the state depends on the number of members.
func TestFloatSumsDependOnMembers(t *testing.T) {
	train := func(members int) ringleader.Digest {
		gang := openGang(t, rand.New(rand.NewPCG(12, 12)), "exact64", members, 1<<20)
		for _, m := range gang {
			m.sum.free()
			var err error
			w := &words[float32]{}
			m.sum, err = openGradientSum(m.Engine, w, floatCodec{w})
			noError(t, err)
			for _, l := range m.lanes {
				noError(t, w.reserveLane(l))
			}
		}
		return trainGang(t, gang, 6)
	}
	if one, three := train(1), train(3); one == three {
		t.Errorf("1 and 3 members both end with the state %s, although their sums are rounded in different places", one)
	}
}

// floatCodec sums gradients as float32. The sums are rounded, so they have no totals to compare.
type floatCodec struct{ *words[float32] }

func (c floatCodec) addGradient(l *lane, lo, hi int, _ device.I64) {
	to := device.Matrix(c.lanes[l.index].Slice(lo, hi), 1, hi-lo)
	l.ops.Add(to, to, device.Matrix(l.grad.Slice(lo, hi), 1, hi-lo))
}

func (floatCodec) addGradientFused(*lane, int, int, bool, device.I64) int { return 0 }

func (c floatCodec) addLanes(l *lane, lanes, lo, hi int) {
	to := device.Matrix(c.lanes[0].Slice(lo, hi), 1, hi-lo)
	for _, other := range c.lanes[1:lanes] {
		l.ops.Add(to, to, device.Matrix(other.Slice(lo, hi), 1, hi-lo))
	}
}

func (floatCodec) totalWords(*lane, int, int, []atomic.Int64) int64 { return 0 }

func (floatCodec) writeMeanFused(*lane, device.F32, int, int64) (int64, float64, bool) {
	return 0, 0, false
}

func (floatCodec) describeScaling() offload.Scaling { return offload.Scaling{} }

func (floatCodec) addOutliers(*lane, bucket) (added, total int64) { return 0, 0 }

func (floatCodec) limits() func(int) float32 { return func(int) float32 { return math.MaxFloat32 } }

func (floatCodec) maxLimit() float32 { return math.MaxFloat32 }

func (floatCodec) sameTotal(int64, int64) bool { return true }

func (c floatCodec) writeMean(l *lane, grad device.F32, lo, hi int, count int64) {
	mean := make([]float32, hi-lo)
	device.Download(l.ops, mean, c.lanes[0].Slice(lo, hi))
	for i := range mean {
		mean[i] /= float32(count)
	}
	device.Upload(l.ops, grad.Slice(lo, hi), mean)
}

func (floatCodec) shareWords(*lane) training.Words { return training.Words{} }
