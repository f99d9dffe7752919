package inject

import (
	"context"
	"errors"
	"slices"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/worker"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// stepObserver receives the steps that the injector passes on.
type stepObserver struct {
	worker.Ignore
	steps chan ringleader.Step
}

func (o *stepObserver) Completed(_ context.Context, r worker.StepReport) { o.steps <- r.Step }

// TestHold: a worker reports a step, then waits at the step until the parent releases it. A step
// that is repeated after a fault is not held again. The end of the worker ends the waiting.
func TestHold(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	inner := &stepObserver{steps: make(chan ringleader.Step)}
	i := New([]int64{2, 3})
	o := &observer{inner, i, ctx}
	continued := make(chan ringleader.Step)
	go func() {
		defer close(continued)
		for _, step := range []ringleader.Step{1, 2, 2, 3} {
			o.Completed(t.Context(), worker.StepReport{Step: step})
			continued <- step
		}
	}()
	want := func(c chan ringleader.Step, step ringleader.Step) {
		t.Helper()
		if got := <-c; got != step {
			t.Errorf("step %d, want %d", got, step)
		}
	}
	want(inner.steps, 1)
	want(continued, 1)
	want(inner.steps, 2)
	select {
	case step := <-continued:
		t.Errorf("the worker does not wait at step %d", step)
	default:
	}
	if !i.Execute(Release, "2") {
		t.Error("the order to continue is unknown")
	}
	want(continued, 2)
	want(inner.steps, 2)
	want(continued, 2)
	want(inner.steps, 3)
	stop()
	want(continued, 3)
}

func TestStoreFault(t *testing.T) {
	i := New(nil)
	open := i.store.wrapOpen(func(context.Context, string) (checkpoints.Store, error) { return mem.New(), nil })
	store, err := open(t.Context(), "")
	noError(t, err)
	defer store.Close()
	_, err = store.List(t.Context(), "")
	noError(t, err)
	i.Execute(FailStore, "1h")
	if _, err := store.List(t.Context(), ""); !errors.Is(err, checkpoints.ErrUnavailable) {
		t.Errorf("a store that fails: %v", err)
	}
}

// openMemory returns an injector with a device, a lane, and the address of device memory.
func openMemory(t *testing.T, bytes int) (*Injector, device.Lane, uintptr) {
	t.Helper()
	host, err := cpu.Open(cpu.Options{Lanes: 1})
	noError(t, err)
	i := New(nil)
	i.memory.Device = host
	lane, err := i.memory.NewLane(nil)
	noError(t, err)
	address, err := i.memory.Malloc(bytes)
	noError(t, err)
	t.Cleanup(func() {
		noError(t, lane.Sync())
		i.memory.Free(address)
		noError(t, lane.Close())
		noError(t, i.memory.Close())
	})
	return i, lane, address
}

// TestMemory: one bit of the state differs after the order, and its digest shows the difference.
func TestMemory(t *testing.T) {
	const n = 64
	i, lane, address := openMemory(t, 4*n)
	state := device.F32{Addr: address, N: n}
	before := lane.Hash(state, 0)
	i.Execute(FlipState, "12345")
	if lane.Hash(state, 0) != before {
		t.Error("the bit is flipped during a step")
	}
	i.memory.applyFlips()
	if lane.Hash(state, 0) == before {
		t.Error("no bit is flipped")
	}
}

// TestSumFlips: with every reduction, the order changes one element of the mean that the next
// update reads.
func TestSumFlips(t *testing.T) {
	const n = 64
	i, lane, address := openMemory(t, 16*n)
	mean, exponent, sum := device.F32{Addr: address, N: n}, device.I8{Addr: address + 4*n, N: 1}, address+8*n
	for reduction, convert := range map[string]func(){
		"exact64": func() { lane.FromFixed(mean, device.I64{Addr: sum, N: n}, 3) },
		"exact32": func() { lane.FromBlocks32(mean, device.I32{Addr: sum, N: n}, exponent, 28, 3) },
		"exact16": func() { lane.FromBlocks16(mean, device.I16{Addr: sum, N: n}, exponent, 12, 3) },
	} {
		device.Upload(lane, device.I8{Addr: sum, N: 8 * n}, slices.Repeat([]int8{0x35}, 8*n))
		before, after := make([]float32, n), make([]float32, n)
		convert()
		device.Download(lane, before, mean)
		i.Execute(FlipSum, "12345")
		convert()
		device.Download(lane, after, mean)
		changed := 0
		for k := range after {
			if after[k] != before[k] {
				changed++
			}
		}
		if changed != 1 {
			t.Errorf("%s: %d elements changed, want 1", reduction, changed)
		}
	}
}
