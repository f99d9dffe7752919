//go:build cuda

package cuda

import (
	"testing"

	"go.uber.org/goleak"
	"gorgonia.org/cu"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devicetest"
)

func TestMain(m *testing.M) {
	useChosenFault()
	keepContext()
	goleak.VerifyTestMain(m)
}

// keepContext retains the context of a real GPU until the tests end, because creating a context
// takes up to half a second and the tests open about 85 devices. The emulated device reads its
// settings when a context is created, so it needs new contexts.
func keepContext() {
	if info, err := readHardware(0); err == nil && info.Model != emulatedModel {
		if dev, err := cu.GetDevice(0); err == nil {
			_, _ = dev.RetainPrimaryCtx() // without it, tests are only slower
		}
	}
}

const emulatedModel = "Emulated GPU"

func isEmulated(t testing.TB) bool {
	t.Helper()
	info, err := readHardware(0)
	if err != nil {
		t.Fatal(err)
	}
	return info.Model == emulatedModel
}

func openDevice(t testing.TB) device.Device { return openWith(t, Options{}) }

func openWith(t testing.TB, o Options) device.Device {
	t.Helper()
	o.Lanes = 2
	d, err := Open(0, o)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// TestDevice uses cuBLASLt if it is installed. make test-cuda provides an emulated one.
func TestDevice(t *testing.T) { devicetest.Run(t, openDevice) }

// TestOwnProducts runs only this package's kernels. The emulated device executes their PTX.
func TestOwnProducts(t *testing.T) {
	t.Setenv("RINGLEADER_EMULATION", "kernels=ptx")
	devicetest.Run(t, func(t testing.TB) device.Device { return openWith(t, Options{OwnProducts: true}) })
}
