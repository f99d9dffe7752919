package training

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

func TestSchedule(t *testing.T) {
	o := job.Optimizer{LR: 2, Warmup: .1, Schedule: "cosine"}
	for _, c := range []struct {
		step     int64
		schedule string
		want     float64
	}{
		{0, "cosine", .2}, {4, "cosine", 1}, {9, "cosine", 2}, {10, "cosine", 2}, {55, "cosine", 1},
		{40, "cosine", 1.5}, {70, "cosine", .5}, {99, "cosine", 1 + math.Cos(math.Pi*89/90)}, {100, "cosine", 0}, {120, "cosine", 0},
		{4, scheduleLinear, 1}, {10, scheduleLinear, 2}, {28, scheduleLinear, 1.6}, {100, scheduleLinear, 0},
		{0, scheduleConstant, .2}, {9, scheduleConstant, 2}, {10, scheduleConstant, 2}, {99, scheduleConstant, 2}, {1000, scheduleConstant, 2},
	} {
		o.Schedule = c.schedule
		if got := LearningRate(o, c.step, 100); math.Abs(got-c.want) > 1e-15 {
			t.Errorf("%s, step %d: %v, want %v", c.schedule, c.step, got, c.want)
		}
	}
	o = job.Optimizer{LR: 2, Schedule: "cosine"}
	if got := LearningRate(o, 0, 1); got != 2 {
		t.Errorf("only step, no warm-up: %v, want 2", got)
	}
	o.Warmup = 1
	if got := LearningRate(o, 9, 10); got != 2 {
		t.Errorf("last step of a warm-up that lasts: %v, want 2", got)
	}
}

// vectors are the state and the gradient of an optimizer on a device.
type vectors struct {
	*Optimizer
	dev   device.Device
	lane  device.Lane
	grad  device.F32
	first []float32 // parameters before the first update
}

// openVectors opens the vectors of an optimizer for tensors of the given sizes. Every second tensor
// has weight decay.
func openVectors(t *testing.T, o job.Optimizer, sizes ...int) *vectors {
	t.Helper()
	var ts []Tensor
	for i, n := range sizes {
		ts = append(ts, Tensor{Name: fmt.Sprint(i), Shape: []int{n}, Offset: SizeOf(ts), Decay: i%2 == 1})
	}
	dev, err := cpu.Open(cpu.Options{Lanes: 1})
	noError(t, err)
	lane, err := dev.NewLane(nil)
	noError(t, err)
	optimizer, err := NewOptimizer(o, ts)
	noError(t, err)
	v := &vectors{Optimizer: optimizer, dev: dev, lane: lane, first: normals(1, SizeOf(ts))}
	t.Cleanup(func() { noError(t, lane.Close()); noError(t, dev.Close()) })
	v.grad = v.alloc(t)
	return v
}

func (v *vectors) alloc(t *testing.T) device.F32 {
	t.Helper()
	b, err := device.Alloc[float32](v.dev, v.size)
	noError(t, err)
	t.Cleanup(func() { v.dev.Free(b.Addr) })
	return b
}

// begin returns a state at step 0.
func (v *vectors) begin(t *testing.T) State {
	t.Helper()
	hashes, err := device.Alloc[uint64](v.dev, v.HashSums())
	noError(t, err)
	t.Cleanup(func() { v.dev.Free(hashes.Addr) })
	st := State{Params: v.alloc(t), Moment1: v.alloc(t), Moment2: v.alloc(t), Beta1Power: 1, Beta2Power: 1, Hashes: hashes}
	device.Upload(v.lane, st.Params, v.first)
	return st
}

// update applies one update with a gradient from the host.
func (v *vectors) update(spread device.ParallelFor, st *State, grad []float32, step, steps int64) (float64, error) {
	device.Upload(v.lane, v.grad, grad)
	return v.Update(spread, st, v.grad, step, steps)
}

func (v *vectors) read(t *testing.T, b device.F32) []float32 {
	t.Helper()
	x := make([]float32, b.N)
	device.Download(v.lane, x, b)
	noError(t, v.lane.Sync())
	return x
}

// inChunks is a ParallelFor that uses a single lane.
func (v *vectors) inChunks(n int, do func(l device.Lane, lo, hi int)) {
	for lo := 0; lo < n; lo += device.ChunkElements {
		do(v.lane, lo, min(lo+device.ChunkElements, n))
	}
	_ = v.lane.Sync() // waits for the operators; the lane keeps an error
}

func normals(seed uint64, n int) []float32 {
	rng, x := rand.New(rand.NewPCG(seed, 0)), make([]float32, n)
	for i := range x {
		x[i] = float32(rng.NormFloat64())
	}
	return x
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestUpdate compares several updates with AdamW in float64. Some gradients are clipped.
func TestUpdate(t *testing.T) {
	for _, c := range []struct {
		name        string
		decay, clip float64
	}{{"adamw", .1, 1}, {"adamw", .1, 0}, {"adam", 0, 1}} {
		t.Run(fmt.Sprintf("%s, decay %g, clip %g", c.name, c.decay, c.clip), func(t *testing.T) {
			checkUpdate(t, job.Optimizer{Name: c.name, LR: .01, Beta1: .9, Beta2: .98, Eps: 1e-8, WeightDecay: c.decay, Clip: c.clip, Warmup: .1, Schedule: "cosine"})
		})
	}
}

func checkUpdate(t *testing.T, o job.Optimizer) {
	sizes := []int{70, 200, 3, 41}
	v := openVectors(t, o, sizes...)
	st := v.begin(t)
	p, m1, m2 := make([]float64, v.size), make([]float64, v.size), make([]float64, v.size)
	for i := range p {
		p[i] = float64(v.first[i])
	}
	var decay []float64
	for i, n := range sizes {
		decay = append(decay, slices.Repeat([]float64{float64(i%2) * o.WeightDecay}, n)...)
	}
	const steps = 6
	for k := range int64(steps) {
		g := normals(uint64(5+k), v.size)
		var square float64
		for i := range g {
			g[i] *= []float32{.001, 1}[k%2] // below and above the norm where clipping begins
			square += float64(g[i]) * float64(g[i])
		}
		norm, err := v.update(v.inChunks, &st, g, k, steps)
		if err != nil || math.Abs(norm-math.Sqrt(square)) > 1e-12*norm {
			t.Fatalf("norm %v, %v; want %v", norm, err, math.Sqrt(square))
		}
		c := 1.0
		if o.Clip > 0 {
			c = min(1, o.Clip/norm)
		}
		lr := LearningRate(o, k, steps)
		b1, b2 := math.Pow(.9, float64(k+1)), math.Pow(.98, float64(k+1))
		for i := range p {
			x := float64(g[i]) * c
			m1[i], m2[i] = .9*m1[i]+.1*x, .98*m2[i]+.02*x*x
			p[i] -= lr * (m1[i]/(1-b1)/(math.Sqrt(m2[i]/(1-b2))+1e-8) + decay[i]*p[i])
		}
		if math.Abs(st.Beta1Power-b1) > 1e-15 || math.Abs(st.Beta2Power-b2) > 1e-15 {
			t.Fatalf("powers %v, %v; want %v, %v", st.Beta1Power, st.Beta2Power, b1, b2)
		}
	}
	for i, got := range v.read(t, st.Params) {
		if math.Abs(float64(got)-p[i]) > 1e-6*(1+math.Abs(p[i])) {
			t.Fatalf("element %d: %v, want %v", i, got, p[i])
		}
	}
}

// TestOneMoment compares several updates with SGD and Lion in float64, as their sources write them.
func TestOneMoment(t *testing.T) {
	for name, o := range map[string]job.Optimizer{
		"plain":    {Name: job.SGD},
		"momentum": {Name: job.SGD, Momentum: .9},
		"nesterov": {Name: job.SGD, Momentum: .9, Nesterov: true},
		"lion":     {Name: job.Lion, Beta1: .9, Beta2: .99},
	} {
		o.LR, o.WeightDecay, o.Clip, o.Schedule = .1, .1, 5, scheduleConstant
		const first, size = 70, 273 // the second tensor has weight decay
		v := openVectors(t, o, first, size-first)
		st := v.begin(t)
		p, m := make([]float64, size), make([]float64, size)
		for i := range p {
			p[i] = float64(v.first[i])
		}
		for k := range int64(6) {
			grad := normals(uint64(5+k), size)
			norm, err := v.update(v.inChunks, &st, grad, k, 6)
			noError(t, err)
			for i := range p {
				g, decay := float64(grad[i])*o.Clip/norm, o.WeightDecay*float64(min(i/first, 1))
				if o.Name == job.Lion {
					p[i] -= o.LR * (math.Copysign(1, o.Beta1*m[i]+(1-o.Beta1)*g) + decay*p[i])
					m[i] = o.Beta2*m[i] + (1-o.Beta2)*g
					continue
				}
				g += decay * p[i]
				m[i] = o.Momentum*m[i] + g
				if o.Nesterov {
					p[i] -= o.LR * (g + o.Momentum*m[i])
				} else {
					p[i] -= o.LR * m[i]
				}
			}
		}
		for i, got := range v.read(t, st.Params) {
			if math.Abs(float64(got)-p[i]) > 1e-6*(1+math.Abs(p[i])) {
				t.Fatalf("%s: element %d is %v, want %v", name, i, got, p[i])
			}
		}
		if st.Beta1Power != 1 || st.Beta2Power != 1 {
			t.Errorf("%s: powers %v and %v, want 1", name, st.Beta1Power, st.Beta2Power)
		}
	}
}

// TestUpdateRefuses: a gradient with NaN or infinity leaves the state as it is.
func TestUpdateRefuses(t *testing.T) {
	v := openVectors(t, job.Optimizer{Name: job.AdamW, LR: 1, Beta1: .9, Beta2: .98, Eps: 1e-8}, 50)
	st := v.begin(t)
	before := st
	for _, bad := range []float64{math.NaN(), math.Inf(1)} {
		g := make([]float32, v.size)
		g[v.size/2] = float32(bad)
		if _, err := v.update(v.inChunks, &st, g, 0, 10); err == nil {
			t.Errorf("gradient with %v: no error", bad)
		}
	}
	if _, err := v.Update(v.inChunks, &st, device.F32{}, 0, 10); err == nil {
		t.Error("no gradient: no error")
	}
	if st != before {
		t.Errorf("state %+v, was %+v", st, before)
	}
	if !slices.Equal(v.read(t, st.Params), v.first) {
		t.Error("parameters changed")
	}
}

// TestUpdateSpread: the bits of an update do not depend on the order and size of its chunks, and
// norms and hashes of the chunks add up to those of the whole.
func TestUpdateSpread(t *testing.T) {
	v := openVectors(t, job.Optimizer{Name: job.AdamW, LR: .1, Beta1: .9, Beta2: .98, Eps: 1e-8, WeightDecay: .1, Clip: 1}, 100, 3*device.ChunkElements, 100)
	n, g := v.size, normals(8, v.size)
	backwards := func(n int, do func(l device.Lane, lo, hi int)) {
		for lo := (n - 1) / device.ChunkElements * device.ChunkElements; lo >= 0; lo -= device.ChunkElements {
			do(v.lane, lo, min(lo+device.ChunkElements, n))
		}
	}
	whole := func(n int, do func(l device.Lane, lo, hi int)) { do(v.lane, 0, n) }
	var ends [3][]float32
	for k, spread := range []device.ParallelFor{v.inChunks, backwards, whole} {
		st := v.begin(t)
		norm, err := v.update(spread, &st, g, 5, 100)
		noError(t, err)
		if want := math.Sqrt(exact.SquaredNorm(g)); norm != want {
			t.Errorf("norm %v, want %v", norm, want)
		}
		ends[k] = v.read(t, st.Params)
		m1, m2 := v.read(t, st.Moment1), v.read(t, st.Moment2)
		hash := func(i int, x []float32) uint64 { return exact.HashFloats(x, uint64(i*n)) }
		want := [2]uint64{hash(0, ends[k]), hash(1, m1) + hash(2, m2)}
		sums, got := make([]uint64, st.Hashes.N), [2]uint64{}
		device.Download(v.lane, sums, st.Hashes)
		for i, x := range sums {
			got[i%2] += x
		}
		if got != want {
			t.Errorf("hashes %x, want %x", got, want)
		}
	}
	if !slices.Equal(ends[0], ends[1]) || !slices.Equal(ends[0], ends[2]) {
		t.Error("the parameters depend on the order or size of chunks")
	}
}
