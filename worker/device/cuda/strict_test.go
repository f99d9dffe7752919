//go:build cuda

package cuda

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
)

func TestEachGPUGetsItsMachineCode(t *testing.T) {
	for _, capability := range []string{"7.5", "8.0", "8.6", "8.9", "9.0"} {
		if err := openFaulty(t, "capability="+capability).Close(); err != nil {
			t.Error(err)
		}
	}
	embedded := readImage
	t.Cleanup(func() { readImage = embedded })
	readImage = func(file string) ([]byte, error) { return embedded(strings.Replace(file, "sm_90", "sm_80", 1)) }
	if _, err := Open(0, Options{}); !strings.Contains(fmt.Sprint(err), "CUDA_ERROR_NO_BINARY_FOR_GPU (209)") {
		t.Errorf("code for sm_80 on sm_90: %v", err)
	}
}

func TestLanesNeedNoPinnedMemory(t *testing.T) {
	compute := func(settings string) []float32 {
		d := openFaulty(t, settings)
		defer d.Close()
		return productsOf(t, d, 1, nil)
	}
	if !slices.Equal(compute("pinning=none,work=late"), compute("")) {
		t.Error("the results differ without pinned memory")
	}
}

// pendingUses records what a device reports whenever a first use begins.
type pendingUses struct {
	dev   device.LazyLoader
	names []string
}

func (p *pendingUses) BeginFirstUse(string) {
	use, _ := p.dev.PendingFirstUse()
	p.names = append(p.names, use.Name)
}

func TestOnlyFirstUsesArePending(t *testing.T) {
	d := openFaulty(t, "").(*gpu)
	defer d.Close()
	pending := &pendingUses{dev: d}
	d.watcher = pending
	x, err := device.Alloc[float32](d, 128)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range []int{4, 8, 4, 8} {
		l, err := d.NewLane(nil)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		m := device.Matrix(x, n, n)
		l.Add(m, m, m)
		l.MatMul(device.Matrix(x.Slice(64, 128), n, n), 1, m, false, m, false, 0)
	}
	expected := []string{"add", "a product of 4 x 4 x 4", "a product of 8 x 8 x 8"}
	if left, isPending := d.PendingFirstUse(); isPending || !slices.Equal(pending.names, expected) {
		t.Errorf("first uses %q, and %+v is left; expected %q", pending.names, left, expected)
	}
}
