//go:build !cuda

package model

import (
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

// openDevice opens the device of the tests: the CPU, or a GPU in a build with CUDA, see
// device_cuda_test.go.
func openDevice(t testing.TB) device.Device {
	t.Helper()
	dev, err := cpu.Open(cpu.Options{Lanes: 1})
	if err != nil {
		t.Fatal(err)
	}
	return dev
}
