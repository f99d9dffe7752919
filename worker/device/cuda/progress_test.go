//go:build cuda

package cuda

import (
	"sync/atomic"
	"testing"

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
	const operators = 3 * maxPending
	for i := range operators {
		l.Add(m, m, m)
		if pending := l.(*lane).progress.pending; pending > maxPending || heartbeat.Load()+uint64(pending) != uint64(i+1) {
			t.Fatalf("after %d operators %d are pending, and the heartbeat counter is %d", i+1, pending, heartbeat.Load())
		}
	}
	queued := heartbeat.Load()
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	if queued >= operators || heartbeat.Load() <= operators {
		t.Errorf("the heartbeat counter was %d after %d operators were queued, and %d after they finished", queued, operators, heartbeat.Load())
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
