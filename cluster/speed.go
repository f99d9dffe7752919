package cluster

import (
	"time"

	"github.com/ringleader-dev/ringleader"
)

// A window of the speed curve has at least speedSteps steps, so that the curve shows the speed of
// the gang and not the jitter of single steps. The curve of a long run has up to speedWindows
// windows.
const (
	speedSteps   = 5
	speedWindows = 64
)

// speedWindow is the mean speed of some consecutive steps.
type speedWindow struct {
	from, to time.Duration
	last     ringleader.Step
	speed    float64 // users per second
}

// averageSpeed divides a trace into windows of equally many steps. Each window begins and ends with
// the completion of a step. Windows of equal duration would differ by a whole step.
func averageSpeed(trace []CompletedStep) []speedWindow {
	intervals := len(trace) - 1
	size := max(speedSteps, (intervals+speedWindows-1)/speedWindows)
	var windows []speedWindow
	for first := 0; first < intervals; {
		last := first + size
		if intervals-last < size {
			last = intervals // the last window also takes the rest
		}
		windows = append(windows, speedWindow{
			trace[first].At, trace[last].At, trace[last].Step, usersPerSecond(trace[first : last+1]),
		})
		first = last
	}
	return windows
}
