package bench

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/internal/stats"
)

// samples are the times of repetitions, in seconds.
type samples struct {
	wall []float64
	cpu  []float64 // user and system time of the process
}

// measureRun runs f and adds its times. An error of f is returned, and its times are dropped.
func (s *samples) measureRun(f func() error) error {
	stop := s.startRun()
	if err := f(); err != nil {
		return err
	}
	stop()
	return nil
}

// startRun starts the clocks. stop adds the times since then.
func (s *samples) startRun() (stop func()) {
	cpu, began := cpuTime(), time.Now()
	return func() {
		s.wall = append(s.wall, time.Since(began).Seconds())
		s.cpu = append(s.cpu, (cpuTime() - cpu).Seconds())
	}
}

// Summary is the distribution of some times, in seconds.
type Summary struct {
	Median float64 `json:"median_s"`
	Min    float64 `json:"min_s"`
	Max    float64 `json:"max_s"`
}

func summarize(seconds []float64) Summary {
	return Summary{stats.Median(seconds), slices.Min(seconds), slices.Max(seconds)}
}

func (s Summary) formatSeconds() string {
	return fmt.Sprintf("%.4f s (%.4f to %.4f)", s.Median, s.Min, s.Max)
}
