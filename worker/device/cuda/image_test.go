//go:build cuda

package cuda

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devicetest"
)

func requireReleasedToolkit(t *testing.T) {
	t.Helper()
	if image, err := readImage("gather.ptx"); err == nil && bytes.Contains(image, []byte("release 12.")) {
		t.Skip("an installed toolkit has compiled the kernels, not the one of the releases")
	}
}

// TestHopperImages pins the machine code that has passed on an H200, since no emulation runs it.
func TestHopperImages(t *testing.T) {
	requireReleasedToolkit(t)
	for name, want := range map[string]string{"fusedgelu": "6fe56f9c6ac128b1", "fusedloss": "23a1f2d2bb45784b"} {
		image, err := readImage(name + ".sm_90a.cubin")
		if got := fmt.Sprintf("%.8x", sha256.Sum256(image)); err != nil || got != want {
			t.Errorf("%s has the digest %s, error %v: run TestHopperGELU and TestHopperLoss on a GPU before you replace %s", name, got, err, want)
		}
	}
}

// TestReleasedClasses compares the numerics classes with those that release 0.15 prints. A running
// job does not continue by itself on workers of another class.
func TestReleasedClasses(t *testing.T) {
	requireReleasedToolkit(t)
	for setting, want := range map[string]string{
		"capability=8.0": "cuda/sm_80/aaa914d0/",
		"capability=9.0": "cuda/sm_90/6f3c86cb/",
		"kernels=ptx":    "cuda/sm_100/736f66f2/",
	} {
		t.Run(setting, func(t *testing.T) {
			d := openFaulty(t, setting)
			defer d.Close()
			if !strings.HasPrefix(d.Class(), want) {
				t.Errorf("class %s, want one that begins with %s", d.Class(), want)
			}
		})
	}
}

// TestHardwareBits compares the conformance suite's float32 results with an H200's.
// They follow from the kernels' source, so the emulated device and every other GPU have them too.
func TestHardwareBits(t *testing.T) {
	d := openWith(t, Options{OwnProducts: true})
	t.Cleanup(func() { _ = d.Close() })
	bits := devicetest.Bits(t, d)
	var got strings.Builder
	for _, name := range slices.Sorted(maps.Keys(bits)) {
		usesTensorCores := strings.HasPrefix(name, "BFloat16") || strings.HasPrefix(name, "Narrow") || name == "AttentionRange"
		if !usesTensorCores {
			fmt.Fprintf(&got, "%s %.8x\n", name, sha256.Sum256(fmt.Append(nil, bits[name])))
		}
	}
	if got.String() != hardwareBits {
		t.Errorf("the digests differ from testdata/h200.txt, which only a real GPU may replace:\n%s", &got)
	}
}

//go:embed testdata/h200.txt
var hardwareBits string

// TestSuiteRunsEveryKernel checks that the conformance suite leaves no kernel's PTX unexecuted.
func TestSuiteRunsEveryKernel(t *testing.T) {
	d := openWith(t, Options{OwnProducts: true}).(*gpu)
	t.Cleanup(func() { _ = d.Close() })
	if d.noBFloat16 != nil {
		t.Skip(d.noBFloat16)
	}
	unused := maps.Clone(d.kernels)
	if d.hopper != nil {
		delete(unused, "narrow_gelu") // fused_gelu replaces it
	}
	d.ReportLaunches(func(l device.Launch) { delete(unused, l.Kernel) })
	devicetest.Bits(t, d)
	if len(unused) > 0 {
		t.Errorf("no scenario of devicetest launches %v", slices.Sorted(maps.Keys(unused)))
	}
}
