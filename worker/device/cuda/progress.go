//go:build cuda

package cuda

import (
	"errors"
	"sync/atomic"

	"gorgonia.org/cu"
)

// maxPending is the number of operators that a lane may queue before it waits for the oldest one.
// This is far enough ahead to keep the GPU busy. Freeing memory waits for all queued work, and the
// driver blocks when about 1,000 launches are pending.
const maxPending = 64

// progress advances the heartbeat counter when the GPU has finished an operator, not when the
// operator is queued. Otherwise the counter would stand still while the host waits for a long
// shard, and other workers would take this worker for hung. An event in the stream marks the end of
// each operator. All methods need a current context.
type progress struct {
	heartbeat *atomic.Uint64 // may be nil
	// events is a ring buffer. The pending events begin at index first.
	events         [maxPending]cu.Event
	first, pending int
}

func (p *progress) open() error {
	for i := range p.events {
		e, err := cu.MakeEvent(cu.DisableTiming | cu.BlockingSyncEvent)
		if err != nil {
			return errors.Join(err, p.close())
		}
		p.events[i] = e
	}
	return nil
}

func (p *progress) close() (err error) {
	for i := range p.events {
		if p.events[i] != (cu.Event{}) {
			err = errors.Join(err, cu.DestroyEvent(&p.events[i]))
			p.events[i] = cu.Event{}
		}
	}
	return err
}

// markOperator records the end of the work that is queued so far, and counts finished operators.
func (p *progress) markOperator(stream cu.Stream) error {
	for p.pending > 0 && p.events[p.first].Query() == nil {
		p.countOperator()
	}
	if p.pending == maxPending {
		if err := p.waitForOperator(); err != nil {
			return err
		}
	}
	if err := p.events[(p.first+p.pending)%maxPending].Record(stream); err != nil {
		return err
	}
	p.pending++
	return nil
}

// waitForStream waits for all queued work, and counts each operator when it has finished.
func (p *progress) waitForStream(stream cu.Stream) error {
	for p.pending > 0 {
		if err := p.waitForOperator(); err != nil {
			return err
		}
	}
	err := stream.Synchronize()
	p.advanceHeartbeat()
	return err
}

// waitForOperator waits for the oldest pending operator.
func (p *progress) waitForOperator() error {
	if err := p.events[p.first].Synchronize(); err != nil {
		return err
	}
	p.countOperator()
	return nil
}

func (p *progress) countOperator() {
	p.first, p.pending = (p.first+1)%maxPending, p.pending-1
	p.advanceHeartbeat()
}

func (p *progress) advanceHeartbeat() {
	if p.heartbeat != nil {
		p.heartbeat.Add(1)
	}
}
