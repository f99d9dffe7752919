//go:build cuda

package cuda

import (
	"sync/atomic"
	"time"

	"gorgonia.org/cu"
)

const (
	// An event costs the host as much as a launch, so it follows only every markedOperators-th
	// operator, unless the host has taken markedTime for fewer.
	markedOperators = 16
	markedTime      = time.Millisecond

	// maxPending is the number of events that a lane may queue before it waits for the oldest one.
	// This is more than a shard of the published model. Freeing memory waits for all queued work,
	// and the driver blocks when about 1,000 launches are pending.
	maxPending = 24
)

// progress advances the heartbeat counter when the GPU has finished operators, not when they are
// queued. Otherwise the counter would stand still while the host waits for a long shard, and other
// workers would take this worker for hung. Events in the stream mark the ends of operators. All
// methods but isDue need a current context.
type progress struct {
	heartbeat *atomic.Uint64 // may be nil
	// events is a ring buffer. The marks from number finished up to number marked are pending.
	events           [maxPending]cu.Event
	finished, marked int
	unmarked         int // operators since the last mark
	markedAt         time.Time
}

func (p *progress) open() error  { return makeEvents(p.events[:], cu.DisableTiming) }
func (p *progress) close() error { return destroyEvents(p.events[:]) }

// isDue counts an operator, and tells whether a mark should precede it.
func (p *progress) isDue() bool {
	p.unmarked++
	return p.unmarked >= markedOperators || time.Since(p.markedAt) >= markedTime
}

// mark records the end of the work that is queued so far, and counts the marks that the GPU has
// passed. It returns the number of the mark.
func (p *progress) mark(stream cu.Stream) (int, error) {
	for p.finished < p.marked && p.events[p.finished%maxPending].Query() == nil {
		p.countMark()
	}
	if err := p.waitForMark(p.marked - maxPending); err != nil {
		return 0, err
	}
	if err := p.events[p.marked%maxPending].Record(stream); err != nil {
		return 0, err
	}
	p.marked, p.unmarked, p.markedAt = p.marked+1, 0, time.Now()
	return p.marked - 1, nil
}

// waitForMark waits for a mark, and counts each one before it when the GPU has passed it.
func (p *progress) waitForMark(number int) error {
	for p.finished <= number {
		if err := p.events[p.finished%maxPending].Synchronize(); err != nil {
			return err
		}
		p.countMark()
	}
	return nil
}

// waitForStream waits for all queued work.
func (p *progress) waitForStream(stream cu.Stream) error {
	if err := p.waitForMark(p.marked - 1); err != nil {
		return err
	}
	err := stream.Synchronize()
	p.unmarked, p.markedAt = 0, time.Now()
	p.advanceHeartbeat()
	return err
}

func (p *progress) countMark() {
	p.finished++
	p.advanceHeartbeat()
}

func (p *progress) advanceHeartbeat() {
	if p.heartbeat != nil {
		p.heartbeat.Add(1)
	}
}
