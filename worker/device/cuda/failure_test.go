//go:build cuda

package cuda

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/internal/kernel"
)

// openFaulty opens an emulated device with the given settings, such as injected faults. Other
// devices skip the test. The emulator reads the settings when it creates a context.
func openFaulty(t *testing.T, order string) device.Device {
	t.Helper()
	if !isEmulated(t) {
		t.Skip("only the emulated device has settings")
	}
	t.Setenv("RINGLEADER_EMULATION", order)
	return openDevice(t)
}

// TestOutOfMemory checks that an OutOfMemory error has sizes, and that freed memory can be
// allocated again.
func TestOutOfMemory(t *testing.T) {
	d := openFaulty(t, "memory=8")
	const mib = 1 << 20
	first, err := d.Malloc(6 * mib)
	if err != nil {
		t.Fatal(err)
	}
	_, err = d.Malloc(3 * mib)
	if want := "allocate on cuda:0: asked for 3.0 MiB, free are 2.0 of 8.0 MiB"; err == nil || err.Error() != want || !errors.As(err, new(*device.OutOfMemory)) {
		t.Errorf("3 MiB with 2 free: %v, want %q", err, want)
	}
	d.Free(first)
	if _, err = d.Malloc(3 * mib); err != nil {
		t.Error(err)
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
}

// TestScratchOutOfMemory checks that a failed allocation of scratch memory becomes the error of the
// lane.
func TestScratchOutOfMemory(t *testing.T) {
	d := openFaulty(t, "memory=8")
	l, err := d.NewLane(nil)
	if err != nil {
		t.Fatal(err)
	}
	x, err := device.Alloc[float32](d, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	rest, err := d.Malloc(4<<20 - 4096)
	if err != nil {
		t.Fatal(err)
	}
	if norm := l.SquaredNorm(x); norm != 0 {
		t.Errorf("a norm without the memory for it is %v", norm)
	}
	var full *device.OutOfMemory
	if err := l.Sync(); !errors.As(err, &full) || !strings.HasPrefix(err.Error(), "run SquaredNorm on cuda:0: scratch memory: ") {
		t.Errorf("the lane's error is %v", err)
	}
	d.Free(rest)
	if err := errors.Join(l.Close(), d.Close()); err != nil {
		t.Error(err)
	}
}

// TestLost checks that every use of a lost device returns an error, and that closing it does not.
func TestLost(t *testing.T) {
	d := openFaulty(t, "fail=3")
	l, err := d.NewLane(nil)
	if err != nil {
		t.Fatal(err)
	}
	x, err := device.Alloc[float32](d, 8)
	if err != nil {
		t.Fatal(err)
	}
	m := device.Matrix(x, 2, 4)
	for i := range 4 {
		l.Add(m, m, m)
		if err := l.Sync(); (err != nil) != (i >= 2) {
			t.Errorf("after %d operators: %v", i+1, err)
		}
	}
	if err := l.Sync(); err == nil || !strings.HasPrefix(err.Error(), "run Add on cuda:0: launch add of 1 x 1 blocks: this process has lost the device: ") {
		t.Errorf("the lane's error is %v", err)
	}
	if _, err := d.Malloc(8); err == nil {
		t.Error("a lost device allocates memory")
	}
	if err := errors.Join(l.Close(), d.Close()); err != nil {
		t.Errorf("close: %v", err)
	}
}

// TestRefused checks that other lanes can still use the device after the driver has refused a call.
func TestRefused(t *testing.T) {
	d := openDevice(t).(*gpu)
	l, err := d.NewLane(nil)
	if err != nil {
		t.Fatal(err)
	}
	x, err := device.Alloc[float32](d, 8)
	if err != nil {
		t.Fatal(err)
	}
	m := device.Matrix(x, 2, 4)
	// more threads than a block of any GPU has
	l.(*lane).beginOp("Add").launch(grid{1, 1}, kernel.Add(m, m, m, 1, m.Cols).WithThreads(4096))
	if err := l.Sync(); err == nil || !strings.Contains(err.Error(), "the driver refuses the call: ") {
		t.Errorf("the lane's error is %v", err)
	}
	if d.lost.Load() {
		t.Error("the device counts as lost")
	}
	other, err := d.NewLane(nil)
	if err != nil {
		t.Fatal(err)
	}
	other.Add(m, m, m)
	if err := errors.Join(other.Sync(), other.Close(), l.Close(), d.Close()); err != nil {
		t.Error(err)
	}
}
