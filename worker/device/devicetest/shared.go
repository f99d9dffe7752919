package devicetest

import (
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// testShared maps shared memory a second time, as another process does.
func testShared(t *testing.T, open func(t testing.TB) device.Device) {
	d := openDevice(t, open)
	if _, ok := device.As[device.Sharer](d); !ok {
		if _, err := device.AllocShared[int32](d, 1); err == nil {
			t.Error("a device without shared memory allocates some")
		}
		t.Skip("other processes cannot map this device's memory")
	}
	e := newEnv(t, d, placement{})
	const n = 5000
	b, err := device.AllocShared[int32](d, n)
	if err != nil {
		t.Fatal(err)
	}
	if b.Addr%64 != 0 {
		t.Errorf("address %#x: want a multiple of 64", b.Addr)
	}
	wantSame(e, "new memory", readBuf(e, b), make([]int32, n))
	other := mapFile(t, device.SharedFile(d, b), b.Bytes())
	theirs := unsafe.Slice((*int32)(unsafe.Pointer(unsafe.SliceData(other))), n)
	device.Upload(e.lane, b, countUp(n))
	if err := e.lane.Sync(); err != nil {
		t.Fatal(err)
	}
	wantSame(e, "what another process reads", theirs, countUp(n))
	clear(theirs)
	wantSame(e, "what another process has written", readBuf(e, b), make([]int32, n))
	d.Free(b.Addr)
	if device.SharedFile(d, b) != nil {
		t.Error("memory that was freed has a file")
	}
	theirs[0] = 1 // the other process keeps the memory
}

func mapFile(t *testing.T, f *os.File, bytes int) []byte {
	t.Helper()
	if f == nil {
		t.Fatal("shared memory has no file")
	}
	mapped, err := unix.Mmap(int(f.Fd()), 0, bytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.Munmap(mapped); err != nil {
			t.Error(err)
		}
	})
	return mapped
}
