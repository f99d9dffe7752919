package devicetest

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// testRepeatable runs scenarios in several placements, each on a separate lane, and requires the
// same bits.
func testRepeatable(t *testing.T, open func(t testing.TB) device.Device, list []scenario) {
	d := openDevice(t, open)
	want := recordBits(t, d, placement{}, list)

	again := func(name string, d device.Device, shift int) {
		t.Run(name, func(t *testing.T) { compareBits(t, recordBits(t, d, placement{shift: shift}, list), want) })
	}
	again("AnotherAddress", d, 1)
	again("AnotherDevice", openDevice(t, open), 5)
	stop := startBusyLane(t, d)
	again("BesideABusyLane", d, 3)
	stop()
}

// Bits returns the bits of all results of each scenario that the numerics class covers. Tests
// compare devices with them.
func Bits(t *testing.T, d device.Device) map[string][]uint64 {
	t.Helper()
	return recordBits(t, d, placement{}, slices.DeleteFunc(scenariosOf(d), func(s scenario) bool { return s.name == "Frozen" }))
}

// recordBits runs scenarios on one lane, so that leftovers of one scenario may affect the next.
func recordBits(t *testing.T, d device.Device, p placement, list []scenario) map[string][]uint64 {
	t.Helper()
	p.unchecked = true
	words := make(map[string][]uint64)
	lane := openLane(t, d)
	for _, s := range list {
		e := &env{TB: t, placement: p, dev: d, lane: lane, rng: rand.New(rand.NewPCG(3, 4))}
		s.run(e)
		words[s.name] = e.words
	}
	return words
}

func compareBits(t *testing.T, got, want map[string][]uint64) {
	t.Helper()
	for name, w := range want {
		g := got[name]
		if len(g) != len(w) || len(w) == 0 && name != "NaN" {
			t.Errorf("%s: %d words, want %d", name, len(g), len(w))
			continue
		}
		for i := range w {
			if g[i] != w[i] {
				t.Errorf("%s: word %d of %d is %x, want %x", name, i, len(w), g[i], w[i])
				break
			}
		}
	}
}

// startBusyLane computes on another lane until stop is called. It returns after that lane has
// started.
func startBusyLane(t *testing.T, d device.Device) (stop func()) {
	t.Helper()
	const n = 96
	a, err := device.Alloc[float32](d, 2*n*n)
	if err != nil {
		t.Fatal(err)
	}
	l := openLane(t, d)
	x, y := device.Matrix(a, n, n), device.Matrix(a.Slice(n*n, 2*n*n), n, n)
	ctx, cancel := context.WithCancel(context.Background())
	begun, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		for first := true; ctx.Err() == nil; first = false {
			l.MatMul(y, 1, x, false, x, true, 0)
			l.Add(x, y, y)
			if first {
				close(begun)
			}
		}
		ended <- l.Sync()
	}()
	<-begun
	return func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("busy lane: %v", err)
		}
		d.Free(a.Addr)
	}
}

// testLanes checks that lanes do not affect each other and that operators increment the heartbeat
// counter.
func testLanes(t *testing.T, open func(t testing.TB) device.Device) {
	d := openDevice(t, open)
	if d.Lanes() < 1 || d.Name() == "" || d.Class() == "" {
		t.Errorf("device %q of class %q has %d lanes: want names and at least 1", d.Name(), d.Class(), d.Lanes())
	}
	var heartbeat atomic.Uint64
	l, err := d.NewLane(&heartbeat)
	if err != nil {
		t.Fatal(err)
	}
	e := newEnv(t, d, placement{})
	x := e.newMat(e.normalGrid(3, 4), 0)
	l.Add(x, x, x)
	l.Add(x, x, x)
	if err := l.Sync(); err != nil || heartbeat.Load() < 2 {
		t.Errorf("after two operators the heartbeat is %d, the error %v: want at least 2 and none", heartbeat.Load(), err)
	}
	l.Add(x, x, device.Mat{})
	if l.Sync() == nil {
		t.Error("adding the zero matrix succeeds")
	}
	e.lane.Add(x, x, x)
	if err := e.lane.Sync(); err != nil {
		t.Errorf("an error of another lane reached this one: %v", err)
	}
	if d.Close() == nil {
		t.Error("the device closes under open lanes")
	}
	if err := l.Close(); err != nil {
		t.Errorf("close lane after an error: %v", err)
	}
}
