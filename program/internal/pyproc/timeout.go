package pyproc

import "time"

// Timeout is how long a call may compute before it counts as an endless loop.
type Timeout struct {
	Limit    time.Duration // 0: none
	Deadline string        // the field of how.deadlines that raises the limit
}

// IsExceededBy tells whether a call that takes d is too long.
func (t Timeout) IsExceededBy(d time.Duration) bool { return t.Limit > 0 && d > t.Limit }

// A call of a training step counts as an endless loop if it takes slowCall times as long as the
// longest one so far, and busyHangs times Config.Hang.
const (
	slowCall  = 100
	busyHangs = 60
)

// hangDeadline is the Timeout.Deadline of StepTimeout.
const hangDeadline = "hang"

// StepTimeout returns the timeout of a call in a training step, from the longest one so far and
// from Config.Hang.
func StepTimeout(longest, hang time.Duration) Timeout {
	if hang == 0 {
		return Timeout{}
	}
	return Timeout{max(slowCall*longest, busyHangs*hang), hangDeadline}
}

// paces has how long the calls of a process with a GPU take, by paceKey. A GPU that hangs looks
// like one that computes, and the caller's longest call includes the start of CUDA.
type paces map[string]pace

type pace struct {
	calls   int
	longest time.Duration // without the first call, if there are others
}

// paceKey is the same for requests that take about as long as each other.
func paceKey(request Request) string {
	switch r := request.(type) {
	case GradientRequest:
		if r.Joint {
			return "joint loss"
		}
	case UpdateRequest:
		if r.Check {
			return "checked update"
		}
	}
	return request.Op()
}

func (p paces) record(key string, took time.Duration) {
	old := p[key]
	if old.calls > 1 {
		took = max(took, old.longest)
	}
	p[key] = pace{old.calls + 1, took}
}

// shorten returns the timeout for a kind of request that the process may have answered before.
func (p paces) shorten(key string, given Timeout, hang time.Duration) Timeout {
	if known := p[key]; known.calls > 0 && given.Deadline == hangDeadline {
		given.Limit = min(given.Limit, StepTimeout(known.longest, hang).Limit)
	}
	return given
}
