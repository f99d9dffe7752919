package devicetest

import (
	"bytes"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// placement says where a scenario runs. Results must not depend on it.
type placement struct {
	shift     int  // elements before each buffer, which change the addresses
	unchecked bool // only record the results, without computing the definitions
}

// env is the environment of a scenario.
type env struct {
	testing.TB
	placement
	dev   device.Device
	lane  device.Lane
	rng   *rand.Rand
	words []uint64 // bits of all values that were read
	loose float64  // tolerance for products with reduced precision; 0 means float32Tolerance
}

func newEnv(t testing.TB, d device.Device, p placement) *env {
	t.Helper()
	return &env{TB: t, placement: p, dev: d, lane: openLane(t, d), rng: rand.New(rand.NewPCG(1, 2))}
}

// guard fills the memory around a buffer, so that writes out of bounds are detected.
const guard = 0x7FC0DEAD // also a NaN, so that reads out of bounds show in results

const guardWords = 16

// newBuf copies x to the device, with guard words before and after it.
func newBuf[T device.Number](e *env, x []T) device.Buf[T] {
	e.Helper()
	all, err := device.Alloc[T](e.dev, e.shift+len(x)+4*guardWords) // elements may be single bytes
	if err != nil {
		e.Fatal(err)
	}
	e.Cleanup(func() { e.dev.Free(all.Addr) })
	device.Upload(e.lane, all.Slice(e.shift, e.shift+len(x)), x)
	after := device.F32{Addr: all.Slice(e.shift+len(x), all.N).Addr, N: guardWords}
	device.Upload(e.lane, after, newGuards(guardWords))
	e.Cleanup(func() {
		got := make([]float32, guardWords)
		device.Download(e.lane, got, after)
		for i, g := range got {
			if math.Float32bits(g) != guard && e.lane.Sync() == nil {
				e.Errorf("an operator overwrote guard word %d after a buffer of %d elements", i, len(x))
			}
		}
	})
	return all.Slice(e.shift, e.shift+len(x))
}

func newGuards(n int) []float32 { return slices.Repeat([]float32{math.Float32frombits(guard)}, n) }

// readBuf downloads b and fails the test if the lane has failed.
func readBuf[T device.Number](e *env, b device.Buf[T]) []T {
	e.Helper()
	x := make([]T, b.N)
	device.Download(e.lane, x, b)
	if err := e.lane.Sync(); err != nil {
		e.Fatal(err)
	}
	if e.unchecked {
		e.words = appendBits(e.words, x)
	}
	return x
}

//go:norace
func appendBits[T device.Number](words []uint64, x []T) []uint64 {
	words = slices.Grow(words, len(x))
	for _, v := range x {
		words = append(words, canonicalBits(v))
	}
	return words
}

// canonicalBits returns the bits of v, with a single value for all NaN: IEEE 754 does not define
// which operand's NaN bits a result inherits.
func canonicalBits[T device.Number](v T) uint64 {
	if v != v {
		return math.MaxUint64
	}
	return bitsOf(v)
}

func bitsOf[T device.Number](v T) uint64 {
	switch v := any(v).(type) {
	case float32:
		return uint64(math.Float32bits(v))
	case float64:
		return math.Float64bits(v)
	case int8:
		return uint64(uint8(v))
	case int16:
		return uint64(uint16(v))
	case int32:
		return uint64(uint32(v))
	case int64:
		return uint64(v)
	case uint32:
		return uint64(v)
	}
	return any(v).(uint64)
}

// grid is a dense matrix in host memory.
type grid struct {
	rows, cols int
	v          []float32
}

// newMat copies g to the device, with `gap` guard words between rows.
func (e *env) newMat(g grid, gap int) device.Mat {
	e.Helper()
	stride := g.cols + gap
	x := newGuards(g.rows * stride)
	for r := range g.rows {
		copy(x[r*stride:], g.v[r*g.cols:(r+1)*g.cols])
	}
	return device.Mat{Data: newBuf(e, x), Rows: g.rows, Cols: g.cols, Stride: stride}
}

// readMat downloads m and checks the guard words between its rows.
func (e *env) readMat(m device.Mat) []float32 {
	e.Helper()
	var out []float32
	x := readBuf(e, m.Data)
	for r := range m.Rows {
		row := x[r*m.Stride:][:m.Stride]
		out = append(out, row[:m.Cols]...)
		for i, v := range row[m.Cols:] {
			if math.Float32bits(v) != guard {
				e.Fatalf("element %d behind row %d of a matrix was overwritten", i, r)
			}
		}
	}
	return out
}

// normalGrid returns a grid of normally distributed numbers.
func (e *env) normalGrid(rows, cols int) grid { return grid{rows, cols, e.normalFloats(rows*cols, 1)} }

// unitRows returns a random grid with rows of length 1.
func (e *env) unitRows(rows, cols int) grid {
	g := e.normalGrid(rows, cols)
	for r := range rows {
		x := g.v[r*cols : (r+1)*cols]
		norm := math.Sqrt(dotProduct(toFloat64(x), toFloat64(x)))
		for i := range x {
			x[i] = float32(float64(x[i]) / norm)
		}
	}
	return g
}

// nanGrid returns a grid of NaN, the initial content of outputs.
func nanGrid(rows, cols int) grid {
	return grid{rows, cols, slices.Repeat([]float32{float32(math.NaN())}, rows*cols)}
}

// normalFloats returns n normally distributed numbers, multiplied by scale.
func (e *env) normalFloats(n int, scale float64) []float32 {
	return drawFloats(n, func() float32 { return float32(e.rng.NormFloat64() * scale) })
}

// drawFloats returns n drawn numbers. Long vectors repeat their first numbers, because drawing
// takes most of the suite's time.
func drawFloats(n int, draw func() float32) []float32 {
	const most = 50_000
	x := make([]float32, n)
	for i := range min(n, most) {
		x[i] = draw()
	}
	for at := most; at < n; {
		at += copy(x[at:], x[:at])
	}
	return x
}

func (e *env) randomInts(n, below int) []int32 {
	x := make([]int32, n)
	for i := range x {
		x[i] = e.rng.Int32N(int32(below))
	}
	return x
}

// wantNear compares got with a definition. It does not compute the definition if the placement is
// unchecked.
func (e *env) wantNear(name string, got []float32, want func() []float64) {
	e.Helper()
	if e.unchecked {
		return
	}
	w := want()
	if len(got) != len(w) {
		e.Fatalf("%s: %d elements, want %d", name, len(got), len(w))
	}
	var largest, worst float64
	at := -1
	for i, v := range w {
		largest = max(largest, math.Abs(v))
		if d := math.Abs(float64(got[i]) - v); !(d <= worst) {
			worst, at = d, i
			if math.IsNaN(d) {
				break
			}
		}
	}
	tolerance := float32Tolerance
	if e.loose > 0 {
		tolerance = e.loose
	}
	if !(worst <= tolerance*max(largest, 1e-30)) {
		e.Errorf("%s: element %d of %d is %v, want %v (the largest is %v)", name, at, len(w), got[at], w[at], largest)
	}
}

// wantSame compares got and want bit for bit.
func wantSame[T device.Number](e *env, name string, got, want []T) {
	e.Helper()
	if len(got) != len(want) {
		e.Fatalf("%s: %d elements, want %d", name, len(got), len(want))
	}
	if bytes.Equal(memoryOf(got), memoryOf(want)) {
		return // the race detector makes the loop below slow
	}
	for i := range got {
		if bitsOf(got[i]) != bitsOf(want[i]) {
			e.Fatalf("%s: element %d of %d is %v (%x), want %v (%x)", name, i, len(got), got[i], bitsOf(got[i]), want[i], bitsOf(want[i]))
		}
	}
}

func memoryOf[T device.Number](x []T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(x))), device.Buf[T]{N: len(x)}.Bytes())
}
