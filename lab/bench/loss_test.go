package bench

import (
	"math"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

// TestMeasureLoss compares one thread with two: the bits must be the same.
func TestMeasureLoss(t *testing.T) {
	measure := func(threads int) *LossReport {
		r, err := MeasureLoss(t.Context(), LossOptions{Common: Common{Threads: threads, Steps: 2}, Device: "cpu", DType: "float32",
			Users: 4, Positions: 19, Targets: 6, Pool: 130, Dim: 12, Shards: 3})
		if err != nil {
			t.Fatal(err)
		}
		var text strings.Builder
		if err := r.Print(&text); err != nil || !strings.Contains(text.String(), r.Digest) || !strings.Contains(text.String(), r.Errors.String()) {
			t.Errorf("printed %q, %v: want the report's digest and errors", text.String(), err)
		}
		return r
	}
	one, two := measure(1), measure(2)
	if one.Digest != two.Digest || one.Threads != 1 || two.Threads != 2 || len(one.Digest) != 16 {
		t.Errorf("digest %s on %d threads, %s on %d", one.Digest, one.Threads, two.Digest, two.Threads)
	}
	for name, x := range map[string]float64{
		"step_s_min": one.StepMin, "cpu_s": one.CPU, "tokens_per_s": one.TokensPerS, "gflops": one.GFLOPs, "peak_rss_mib": one.PeakRSS, "errors": one.Errors.largestError(),
	} {
		if !(x > 0) || math.IsInf(x, 0) {
			t.Errorf("%s is %v", name, x)
		}
	}
	if one.StepMin > one.StepMedian || one.StepMedian > one.StepMax || one.Users != 4 || one.Shards != 3 {
		t.Errorf("report %+v", one)
	}
}

// TestLossErrors zeroes parts of the results: CheckErrors must find each.
func TestLossErrors(t *testing.T) {
	dev, err := cpu.Open(cpu.Options{Lanes: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := dev.Close(); err != nil {
			t.Error(err)
		}
	}()
	for name, damagedPart := range map[string]func(s *lossShard) device.F32{
		"a token's gradient": func(s *lossShard) device.F32 { return s.du.Data.Slice(0, s.dim) },
		"items' gradients":   func(s *lossShard) device.F32 { return s.di.Data.Slice(0, 40*s.dim) },
		"sums":               func(s *lossShard) device.F32 { return device.F32{Addr: s.out.Addr + 8, N: 2} },
	} {
		s, err := openLossShard(dev, newLossProblem(1, 2, 20, 4, 90, 8), "float32")
		if err != nil {
			t.Fatal(err)
		}
		if err := s.computeLoss(); err != nil {
			t.Fatal(err)
		}
		right, err := s.sampleErrors()
		if err != nil {
			t.Fatal(err)
		}
		device.Zero(s.lane, damagedPart(s))
		wrong, err := s.sampleErrors()
		if err != nil {
			t.Fatal(err)
		}
		r := LossReport{Device: "cpu", Errors: right, Tolerance: lossTolerance("float32")}
		if err := r.CheckErrors(); err != nil {
			t.Errorf("right results: %v", err)
		}
		if r.Errors = wrong; r.CheckErrors() == nil || !strings.Contains(r.CheckErrors().Error(), "the loss on cpu is wrong") {
			t.Errorf("%s: errors %v, %v: want an error", name, wrong, r.CheckErrors())
		}
		if err := s.close(); err != nil {
			t.Error(err)
		}
	}
	if r := (LossReport{Errors: LossErrors{Users: math.NaN()}, Tolerance: 1}); r.CheckErrors() == nil {
		t.Error("NaN passed for right")
	}
}
