package engine

import (
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// BeginSnapshot is Snapshot for a caller that goes on training. A GPU with spare memory copies the
// state within itself, and from there to the host beside the next steps. await returns the copy
// when it is complete; the caller need not call it.
func (e *Engine) BeginSnapshot(old *checkpoints.State) (await func() (*checkpoints.State, error), _ error) {
	if await := e.stageSnapshot(old); await != nil {
		return await, nil
	}
	st, err := e.Snapshot(old)
	return func() (*checkpoints.State, error) { return st, nil }, err
}

// stageSnapshot returns nil if the state cannot be copied within the device.
func (e *Engine) stageSnapshot(old *checkpoints.State) (await func() (*checkpoints.State, error)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, ok := e.state.(*deviceState)
	if !ok || e.step == NoState || s.offloaded != nil {
		return nil
	}
	loan := device.Borrow(e.dev, s.params.Bytes()+s.m1.Bytes()+s.m2.Bytes())
	if loan == nil {
		return nil
	}
	// Without a heartbeat, this lane cannot hide that the training hangs.
	lane, err := e.dev.NewLane(nil)
	if err != nil {
		loan.Return()
		return nil
	}
	st, staged, done := s.emptySnapshot(e.meta(false)), make(chan bool, 1), make(chan struct{})
	s.staging.Go(func() {
		defer close(done)
		defer close(staged)
		defer loan.Return()
		defer lane.Close()
		loan.Use(func(addr uintptr) {
			copies := s.copyWithinDevice(lane, addr)
			if lane.Sync() == nil {
				staged <- true
				err = s.downloadVectors(lane, st, copies, old)
			}
		})
	})
	if !<-staged {
		return nil
	}
	return func() (*checkpoints.State, error) {
		<-done
		return st, err
	}
}

// copyWithinDevice copies the vectors to zeroed memory, by adding their bits as integers.
func (s *deviceState) copyWithinDevice(lane device.Lane, addr uintptr) (copies []device.F32) {
	for _, vector := range s.vectors() {
		device.AddWords(lane, addr, vector.Addr, vector.N, 4)
		copies = append(copies, device.F32{Addr: addr, N: vector.N})
		addr += uintptr(vector.Bytes())
	}
	return copies
}
