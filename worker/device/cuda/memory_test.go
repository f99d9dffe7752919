//go:build cuda

package cuda

import "testing"

// TestPeak checks that Peak is the maximum of memory in use, including scratch memory, even after
// memory was freed. Drivers round sizes up.
func TestPeak(t *testing.T) {
	const mib = 1 << 20
	slack := 6 * mib
	if !isEmulated(t) {
		slack = 64 * mib // drivers allocate memory of their own, and other processes too
	}
	d := openDevice(t).(*gpu)
	defer func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	}()
	want := func(what string, bytes int) {
		t.Helper()
		if d.Peak() < bytes || d.Peak() > bytes+slack {
			t.Errorf("%s: peak %d, want %d or little more", what, d.Peak(), bytes)
		}
	}
	want("no allocation", 0)
	a, err := d.Malloc(64 * mib)
	if err != nil {
		t.Fatal(err)
	}
	l, err := d.NewLane(nil)
	if err != nil {
		t.Fatal(err)
	}
	want("64 MiB", 64*mib)
	onlyScratch[int8](l.(*lane).beginOp("test"), 16*mib) // allocates 24 MiB
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	want("64 MiB and scratch", 88*mib)
	d.Free(a)
	if _, err := d.Malloc(mib); err != nil {
		t.Fatal(err)
	}
	want("after freeing", 88*mib)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}
