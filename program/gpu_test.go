package program

import (
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

// TestGPUComputesWithCopies: a program on a GPU has copies of parameters and gradient. Here they
// lie in other memory of the CPU, so that the test needs no GPU.
func TestGPUComputesWithCopies(t *testing.T) {
	python := pythontest.Torch(t)
	compute := func(device string) (found [][]float32) {
		o := optionsFor(python, classifier)
		o.Device = device
		l, params, grad := openLane(t, open(t, o))
		for _, change := range []float32{0, 1} {
			for i := range params {
				params[i] += change
			}
			l.Reload()
			clear(grad)
			if _, err := l.Gradient(t.Context(), 3, 1, []int{4, 2}, nil); err != nil {
				t.Fatal(err)
			}
			found = append(found, slices.Clone(grad))
		}
		return found
	}
	want, got := compute("cpu"), compute("cpu:0")
	for i := range want {
		if !slices.Equal(got[i], want[i]) {
			t.Errorf("gradient %d\n got %v\nwant %v", i, got[i], want[i])
		}
	}
	if slices.Equal(want[0], want[1]) {
		t.Error("other parameters give the same gradient")
	}
}

func TestVisibleGPU(t *testing.T) {
	for _, c := range []struct{ device, environment, want string }{
		{"cpu", "", ""},
		{"", "CUDA_VISIBLE_DEVICES=0", ""},
		{"cuda", "", "0"},
		{"cuda:3", "", "3"},
		{"cuda:1", "CUDA_VISIBLE_DEVICES=5,GPU-8932f937", "GPU-8932f937"},
		{"cuda:1", "CUDA_VISIBLE_DEVICES=5", ""},
	} {
		if got := visibleGPU(&Options{Device: c.device, Environment: []string{c.environment}}); got != c.want {
			t.Errorf("%s with %q: sees GPU %q, want %q", c.device, c.environment, got, c.want)
		}
	}
}
