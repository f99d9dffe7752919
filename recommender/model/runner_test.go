package model

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// countingDevice counts allocations. The host has no access to its memory.
type countingDevice struct {
	device.Device
	mallocs, live, bytes int
}

func (d *countingDevice) Malloc(bytes int) (uintptr, error) {
	d.mallocs++
	d.live++
	d.bytes += bytes
	return d.Device.Malloc(bytes)
}

func (d *countingDevice) Free(addr uintptr) {
	d.live--
	d.Device.Free(addr)
}

// TestMemoryIsReused: a runner allocates memory only for batches that are larger than all batches
// before, and Close releases it.
func TestMemoryIsReused(t *testing.T) {
	s := newSetup(t, tinyWhat(), tinyMeta())
	counting := &countingDevice{Device: s.dev}
	run, err := s.m.NewRunner(counting, s.lane, s.itemVectors(), s.logQ)
	if err != nil {
		t.Fatal(err)
	}
	s.run = run
	large, small := randomBatch(random(4), s.m, 6, 6, 6, 6), randomBatch(random(4), s.m, 2, 3)
	want, _ := s.gradient(t, small)
	s.gradient(t, large)
	before := counting.mallocs
	for range 3 {
		s.gradient(t, large)
		got, _ := s.gradient(t, small)
		mustEqual(t, "gradient in reused memory", got, want)
		s.users(t, large)
	}
	if counting.mallocs != before {
		t.Errorf("%d allocations in later steps", counting.mallocs-before)
	}
	run.Close()
	if counting.live != 0 {
		t.Errorf("%d allocations left after Close", counting.live)
	}
}

// TestRunnerRefuses checks buffers of the wrong length.
func TestRunnerRefuses(t *testing.T) {
	s := newSetup(t, tinyWhat(), tinyMeta())
	params, grad := s.upload(t, "params", s.params), s.upload(t, "grad", make([]float32, s.m.Size()))
	b := randomBatch(random(4), s.m, 5, 4)
	if _, err := s.run.Gradient(t.Context(), params.Slice(1, params.N), grad, b, nil); err == nil {
		t.Error("too few parameters: no error")
	}
	if _, err := s.run.Gradient(t.Context(), params, grad.Slice(1, grad.N), b, nil); err == nil {
		t.Error("too short a gradient: no error")
	}
	if err := s.run.Users(params, b, make([]float32, 3)); err == nil {
		t.Error("too little room for users: no error")
	}
	if err := s.run.Items(t.Context(), params, make([]float32, 3)); err == nil {
		t.Error("too little room for items: no error")
	}
	ended, end := context.WithCancel(t.Context())
	end()
	if err := s.run.Items(ended, params, make([]float32, s.m.sizes.items*s.m.Dim())); !errors.Is(err, context.Canceled) {
		t.Errorf("items after the end of the context: %v", err)
	}
	if _, err := s.m.NewRunner(s.dev, s.lane, dataset.Vectors{Rows: 1, Cols: 5, Data: s.vectors[:5]}, nil); err == nil {
		t.Error("too few item vectors: no error")
	}
	bare, err := s.m.NewRunner(s.dev, s.lane, s.itemVectors(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer bare.Close()
	if _, err := bare.Gradient(t.Context(), params, grad, b, nil); err == nil || !strings.Contains(err.Error(), "want logQ") {
		t.Errorf("without log Q: %v", err)
	}
	if _, err := s.run.Gradient(t.Context(), params, grad, b, nil); err != nil {
		t.Errorf("the runner does not work after errors: %v", err)
	}
}

// lasting is a context that ends after a number of calls of Err.
type lasting struct {
	context.Context
	looks int
}

func (l *lasting) Err() error {
	if l.looks--; l.looks < 0 {
		return context.Canceled
	}
	return nil
}

// TestGradientGivesUp: a gradient ends soon after its context, at any point, and the runner still
// works.
func TestGradientGivesUp(t *testing.T) {
	what := tinyWhat()
	what.Model.Dropout, what.Model.Layers = .1, 8
	s := newSetup(t, what, tinyMeta())
	b := randomBatch(random(4), s.m, 5, 4)
	want, _ := s.gradient(t, b)
	params, grad := s.dev32["params"], s.dev32["grad"]
	operators, spans := []uint64{0}, []int{0} // by number of calls of Err
	for err := context.Canceled; err != nil; {
		before, told := s.beat.Load(), 0
		_, err = s.run.Gradient(&lasting{t.Context(), len(operators) - 1}, params, grad, b, func(int) { told++ })
		if err != nil && !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		operators, spans = append(operators, s.beat.Load()-before), append(spans, told)
	}
	if looks := len(operators) - 2; looks < 2*what.Model.Layers {
		t.Errorf("Err was called %d times, want at least once for each block, forward and backward", looks)
	}
	if last := spans[len(spans)-1]; last != len(s.m.Spans()) {
		t.Errorf("a complete gradient has %d spans, want %d", last, len(s.m.Spans()))
	}
	// the operators of a block, forward and backward
	most := operators[len(operators)-1] / uint64(what.Model.Layers)
	for i := 2; i < len(operators); i++ {
		if more := operators[i] - operators[i-1]; more > most || operators[i] < operators[i-1] || spans[i] < spans[i-1] {
			t.Errorf("after %d calls of Err, %d operators and %d spans were complete, after %d calls %d and %d; want at most %d more operators",
				i-2, operators[i-1], spans[i-1], i-1, operators[i], spans[i], most)
		}
	}
	if got, _ := s.gradient(t, b); !slices.Equal(got, want) {
		t.Error("another gradient after an interrupted one")
	}
}
