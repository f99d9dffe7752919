//go:build cuda

package cuda

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devicetest"
)

// TestReleasedClasses compares the numerics classes with those that release 0.8 prints. A running
// job does not continue by itself on workers of another class.
func TestReleasedClasses(t *testing.T) {
	if image, err := readImage("gather.ptx"); err == nil && bytes.Contains(image, []byte("release 12.")) {
		t.Skip("an installed toolkit has compiled the kernels, not the one of the releases")
	}
	for setting, want := range map[string]string{
		"capability=8.0": "cuda/sm_80/66a1ec62/",
		"capability=9.0": "cuda/sm_90/8e86248d/",
		"kernels=ptx":    "cuda/sm_100/5d68cf5f/",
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

// TestSuiteRunsEveryKernel checks that the conformance suite leaves no kernel's PTX unexecuted.
func TestSuiteRunsEveryKernel(t *testing.T) {
	d := openWith(t, Options{OwnProducts: true}).(*gpu)
	t.Cleanup(func() { _ = d.Close() })
	if d.noBFloat16 != nil {
		t.Skip(d.noBFloat16)
	}
	unused := maps.Clone(d.kernels)
	d.ReportLaunches(func(l device.Launch) { delete(unused, l.Kernel) })
	devicetest.Bits(t, d)
	if len(unused) > 0 {
		t.Errorf("no scenario of devicetest launches %v", slices.Sorted(maps.Keys(unused)))
	}
}
