package engine

import (
	"math"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

var threeTensors = []training.Tensor{{Name: "a", Shape: []int{2}}, {Name: "b", Shape: []int{2, 2}, Offset: 2}, {Name: "c", Shape: []int{1}, Offset: 6}}

func TestFindNonFinite(t *testing.T) {
	nan, inf := float32(math.NaN()), float32(math.Inf(-1))
	e := openTestEngine(t, "exact64", 1, 0, nil)
	e.model.Tensors, e.sum.codec = threeTensors, fixedPoint{e.sum.codec.(fixedPoint).words, 10}
	l := e.lanes[0]
	l.refused = refusals{nan: bucket{hi: 7}, large: bucket{hi: 7}}
	for _, c := range []struct {
		grad          []float32
		nan, overflow int
	}{
		{[]float32{1, -1, 9, -9, 0, 0, 3}, -1, -1},
		{[]float32{1, -1, 9, -9, 0, nan, nan}, 1, -1},
		{[]float32{1, -1, 9, -9, 0, 0, 10}, -1, 2},
		{[]float32{1, inf, -10, 0, 0, 0, nan}, 2, 0},
		{[]float32{nan, inf, nan, inf, nan, inf, nan}, 0, 0},
	} {
		device.Upload(l.ops, l.grad.Slice(0, len(c.grad)), c.grad)
		res := shardResult{nan: -1, overflow: -1}
		l.findNonFinite(e, &res)
		if nan, overflow := res.nan, res.overflow; nan != c.nan || overflow != c.overflow {
			t.Errorf("%v: NaN in tensor %d, out of range in %d; want %d, %d", c.grad, nan, overflow, c.nan, c.overflow)
		}
	}
}

func TestDescribeNonFinite(t *testing.T) {
	for want, found := range map[string][]exact.Bad{
		"NaN in the gradient of shard 3, first in tensor b":                                     {{Shard: 3, Tensor: 1}},
		"NaN in the loss of shard 0":                                                            {{Shard: 0, Loss: true, Tensor: -1}},
		"NaN in the loss and the gradient of shard 0, first in tensor a (and in 2 more shards)": {{Shard: 0, Loss: true, Tensor: 0}, {Shard: 4, Tensor: 2}, {Shard: 5, Tensor: 2}},
		"NaN in the gradient of shard 3, first in tensor 7 of 3":                                {{Shard: 3, Tensor: 7}},
	} {
		if got := describeNonFinite("NaN", found, threeTensors, (&Engine{what: job.What{Shards: 100}}).nameShard); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
