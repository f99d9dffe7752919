package progress

import (
	"math"
	"time"

	"github.com/ringleader-dev/ringleader"
)

const (
	// number of stored points; with their spacing they cover the last half minute
	speedPoints  = 32
	speedSpacing = time.Second // between points
)

// speed estimates the recent speed of a job from the steps at up to speedPoints times.
type speed struct {
	points []point // in order of time; steps never decrease
	moved  bool    // the step has grown once
}

type point struct {
	at   time.Time
	step ringleader.Step
}

func (s *speed) addPoint(now time.Time, step ringleader.Step) {
	n := len(s.points)
	if n > 0 && step < s.points[n-1].step {
		// the job went back to a checkpoint, so older points are useless
		s.points, n = s.points[:0], 0
	}
	if n > 0 && !s.moved && step > s.points[n-1].step {
		// Before its first step a job starts workers and opens data, which it will not do again.
		s.points, n, s.moved = s.points[:0], 0, true
	}
	if n >= 2 && s.points[n-1].at.Sub(s.points[n-2].at) < speedSpacing {
		// The newest point is replaced until its distance to the previous one is large enough.
		s.points[n-1] = point{now, step}
		return
	}
	if n == speedPoints {
		s.points = append(s.points[:0], s.points[1:]...)
	}
	s.points = append(s.points, point{now, step})
}

// remainingTime returns the time for the remaining steps at the recent speed, or 0 if it is
// unknown.
func (s *speed) remainingTime(step, steps ringleader.Step) time.Duration {
	if len(s.points) < 2 || step >= steps {
		return 0
	}
	first, last := s.points[0], s.points[len(s.points)-1]
	done, took := float64(last.step-first.step), last.at.Sub(first.at)
	if done <= 0 || took <= 0 {
		return 0
	}
	left := float64(took) / done * float64(steps-step)
	if left > math.MaxInt64/2 {
		return 0
	}
	return time.Duration(left)
}
