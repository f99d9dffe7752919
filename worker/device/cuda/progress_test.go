//go:build cuda

package cuda

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// TestHeartbeatCountsFinishedWork checks that the heartbeat counter advances when the GPU finishes
// operators, and not when they are queued. Work on the emulated device runs only when the host asks
// for its state or waits for it.
func TestHeartbeatCountsFinishedWork(t *testing.T) {
	d := openFaulty(t, "work=late")
	var heartbeat atomic.Uint64
	l, err := d.NewLane(&heartbeat)
	if err != nil {
		t.Fatal(err)
	}
	x, err := device.Alloc[float32](d, 8)
	if err != nil {
		t.Fatal(err)
	}
	m := device.Matrix(x, 2, 4)
	const operators = 3 * maxPending * markedOperators
	p := &l.(*lane).progress
	for i := range operators {
		l.Add(m, m, m)
		if p.marked-p.finished > maxPending || heartbeat.Load() != uint64(p.finished) || p.marked < (i+1)/markedOperators {
			t.Fatalf("after %d operators the GPU has passed %d of %d marks, and the heartbeat counter is %d", i+1, p.finished, p.marked, heartbeat.Load())
		}
	}
	queued, marks := heartbeat.Load(), uint64(p.marked)
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	if queued >= marks || heartbeat.Load() <= marks {
		t.Errorf("the heartbeat counter was %d after %d marks were queued, and %d after the GPU passed them", queued, marks, heartbeat.Load())
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
}

// TestWaitsSleep checks that no wait for an event, a stream or the context would spin on a core.
func TestWaitsSleep(t *testing.T) {
	d := openFaulty(t, "spinning=refused,work=late")
	productsOf(t, d, 1, nil) // fails the test if a wait is refused
	if err := d.Close(); err != nil {
		t.Error(err)
	}
}

// TestMark checks that the wait for a mark completes the copies before it, and not all later ones.
func TestMark(t *testing.T) {
	if !isEmulated(t) {
		t.Skip("only the emulated device leaves work undone until someone waits")
	}
	c := openScratchLane(t, "work=late")
	host, free, err := device.AllocHost[int32](c.l.dev, 2)
	if err != nil {
		t.Fatal(err)
	}
	defer free()
	x := upload(c, []int32{7})
	device.QueueDownload(c.l, host[:1], x)
	wait := c.l.Mark()
	for range 100 { // each query of an event does one piece of work
		c.l.Zero(c.zeros(1, 1).Data.Addr, 4)
	}
	device.QueueDownload(c.l, host[1:], x)
	if wait(); host[0] != 7 || host[1] != 0 {
		t.Errorf("the host has %v, want only the first copy", host)
	}
}

// TestLongUploads passes more than the lane's buffer through it, before the GPU has done any copy.
func TestLongUploads(t *testing.T) {
	c := openScratchLane(t, "work=late")
	const n = stagingPartBytes / 4 / 3
	to, err := device.Alloc[int32](c.l.dev, 4*stagingParts*n)
	if err != nil {
		t.Fatal(err)
	}
	var want []int32
	for i := range 4 * stagingParts {
		part := slices.Repeat([]int32{int32(i + 1)}, n)
		device.Upload(c.l, to.Slice(i*n, to.N), part)
		want = append(want, part...)
	}
	if !slices.Equal(download(c, to), want) {
		t.Errorf("an upload was overwritten before its copy; error %v", c.l.Sync())
	}
}

func TestStopwatch(t *testing.T) {
	c := openScratchLane(t, "work=late")
	x, reports := c.zeros(8, 8), 0
	for range 3 {
		c.l.TimeWork(func() { c.l.Add(x, x, x) }, func(spent time.Duration) {
			if reports++; spent < 0 {
				t.Errorf("the work took %v", spent)
			}
		})
	}
	early := reports
	if err := errors.Join(c.l.Sync(), c.l.Sync()); err != nil || early != 0 || reports != 3 {
		t.Errorf("%d reports before Sync and %d after it, error %v; want 0 and 3", early, reports, err)
	}
}
