package engine

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// lanePool has the lanes that an engine has opened on its device, and shares work on whole vectors
// among them.
type lanePool struct {
	dev      device.Device
	onHost   bool        // the host can access the device's memory
	lanes    []*lane     // compute shards; all of them work on vectors
	helpers  []*lane     // work on vectors beside the lanes: see device.Threads
	spare    *lane       // sums buckets while the lanes compute
	uploader device.Lane // returns summed buckets to the device
	copier   device.Lane // copies the state while the lanes compute; guarded by the engine's mu
}

// openLanes opens the lanes of p.dev. The caller calls closeLanes after an error too.
func (p *lanePool) openLanes(heartbeat *atomic.Uint64) (err error) {
	_, p.onHost = device.As[device.Hosted](p.dev)
	if p.copier, err = p.dev.NewLane(heartbeat); err == nil {
		p.uploader, err = p.dev.NewLane(heartbeat)
	}
	if err != nil {
		return fmt.Errorf("open lane of %s: %w", p.dev.Name(), err)
	}
	for i := range device.Threads(p.dev) + 1 {
		ops, err := p.dev.NewLane(heartbeat)
		if err != nil {
			return fmt.Errorf("open lane %d of %s: %w", i, p.dev.Name(), err)
		}
		if l := (&lane{index: i, ops: ops}); i < p.dev.Lanes() {
			p.lanes = append(p.lanes, l)
		} else if p.spare == nil {
			p.spare = l
		} else {
			p.helpers = append(p.helpers, l)
		}
	}
	return nil
}

// closeLanes ignores the errors of the lanes, which Sync has reported.
func (p *lanePool) closeLanes() {
	for _, l := range []device.Lane{p.copier, p.uploader} {
		if l != nil {
			_ = l.Close()
		}
	}
	for _, l := range slices.Concat(p.lanes, []*lane{p.spare}, p.helpers) {
		if l != nil {
			_ = l.ops.Close()
		}
	}
	p.lanes, p.helpers, p.spare, p.copier, p.uploader = nil, nil, nil, nil, nil
}

// syncLanes waits for the lanes and helpers, and returns the first error.
func (p *lanePool) syncLanes() (first error) {
	for _, l := range slices.Concat(p.lanes, p.helpers) {
		if err := l.ops.Sync(); first == nil {
			first = err
		}
	}
	return first
}

// spreadOperators shares the elements 0..n-1 of vectors on the device among the lanes. do queues
// operators. A device with memory of its own computes every operator on all of its processors, so
// it gets all elements at once.
func (p *lanePool) spreadOperators(n int, do func(l *lane, lo, hi int)) {
	if p.onHost {
		p.spreadChunks(n, do)
		return
	}
	do(p.lanes[0], 0, n)
	_ = p.lanes[0].ops.Sync() // waits for the operators; the lane keeps an error
}

// spreadChunks shares the elements 0..n-1 among the lanes and helpers in chunks of
// device.ChunkElements.
func (p *lanePool) spreadChunks(n int, do func(l *lane, lo, hi int)) {
	var next atomic.Int64
	work := func(l *lane) {
		for {
			hi := int(next.Add(device.ChunkElements))
			lo := hi - device.ChunkElements
			if lo >= n {
				return
			}
			do(l, lo, min(hi, n))
		}
	}
	threads := slices.Concat(p.lanes, p.helpers)
	var wg sync.WaitGroup
	for i := 1; i < min(len(threads), device.ChunkCount(n)); i++ {
		wg.Go(func() { work(threads[i]) })
	}
	work(threads[0])
	wg.Wait()
	_ = p.syncLanes() // waits for the operators; the lanes keep an error
}

// hashVector hashes a vector whose first word has the given index in the state.
func (p *lanePool) hashVector(x device.F32, first uint64) uint64 {
	var sum atomic.Uint64
	p.spreadOperators(x.N, func(l *lane, lo, hi int) { sum.Add(l.ops.Hash(x.Slice(lo, hi), first+uint64(lo))) })
	return sum.Load()
}
