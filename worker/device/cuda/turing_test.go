//go:build cuda

package cuda

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devicetest"
)

// interpretTuring makes the emulated device a T4, which executes the PTX from which the machine
// code for sm_75 is assembled.
func interpretTuring(t *testing.T) {
	if os.Getenv("RINGLEADER_PLANTED") == "" {
		t.Skip("RINGLEADER_PLANTED is not set: run make test-cuda")
	}
	t.Setenv("RINGLEADER_EMULATION", "kernels=ptx,capability=7.5")
	embedded := readImage
	t.Cleanup(func() { readImage = embedded })
	readImage = func(file string) ([]byte, error) {
		return os.ReadFile(filepath.Join(imageDir, "sm_75", strings.TrimSuffix(file, ".sm_75.cubin")+".ptx"))
	}
}

func TestTuringConformance(t *testing.T) {
	interpretTuring(t)
	for name, o := range map[string]Options{"library": {}, "own": {OwnProducts: true}} {
		t.Run(name, func(t *testing.T) {
			open := func(t testing.TB) device.Device { return openWith(t, o) }
			if o.OwnProducts {
				devicetest.Run(t, open)
			} else {
				devicetest.RunProducts(t, open)
			}
		})
	}
}

func TestTuringRefusesBFloat16(t *testing.T) {
	interpretTuring(t)
	d := openWith(t, Options{WarmUp: true}).(*gpu)
	defer d.Close()
	d.ReportLaunches(func(l device.Launch) { t.Errorf("launched %s", l.Kernel) })
	if err := device.CheckPrecision(d, "float32"); err != nil {
		t.Error(err)
	}
	l, err := d.NewLane(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	l.SetPrecision(device.BFloat16)
	for _, err := range []error{device.CheckPrecision(d, "bfloat16"), l.Sync()} {
		if err == nil || !strings.Contains(err.Error(), "compute capability is 7.5") || !strings.Contains(err.Error(), "float32") {
			t.Errorf("got %v, want the cause and the remedy", err)
		}
	}
}

// A kernel for bfloat16 that is launched despite the refusal must fail, and give no wrong result.
func TestTuringTraps(t *testing.T) {
	interpretTuring(t)
	d := openWith(t, Options{OwnProducts: true}).(*gpu)
	defer d.Close()
	if err := d.compareKernels(); err == nil || !d.lost.Load() {
		t.Errorf("got %v, want a kernel that breaks the context", err)
	}
}
