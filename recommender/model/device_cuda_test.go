//go:build cuda

package model

import (
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

// openDevice opens the first GPU. Tests and tolerances are those of the CPU. `make test-cuda` runs
// the golden tests on the emulated device.
func openDevice(t testing.TB) device.Device {
	t.Helper()
	dev, err := cuda.Open(0, cuda.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return dev
}
