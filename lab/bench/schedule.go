package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

// ScheduleOptions are the flags of ringleader bench schedule.
type ScheduleOptions struct {
	Workers int
	Gangs   int // jobs to submit
	Size    int // workers of each gang
	Rate    int // submissions a second
	Dir     string

	Coordinator []string // a command that calls RunCoordinator
}

// ScheduleReport says how fast a coordinator places gangs.
type ScheduleReport struct {
	Workers int     `json:"workers"`
	Gangs   int     `json:"gangs"`
	Size    int     `json:"size"`
	Rate    int     `json:"rate"`        // submissions a second
	PerS    float64 `json:"gangs_per_s"` // from the first submission to the last assignment
	// from the moment when a submission is due until all workers of its gang are assigned
	Wait Quantiles `json:"wait"`
	// of the scheduler, while jobs waited
	Decision Quantiles `json:"decision"`
}

// Quantiles is a distribution of times in milliseconds.
type Quantiles struct {
	Count int     `json:"count"`
	P50   float64 `json:"p50_ms"`
	P99   float64 `json:"p99_ms"`
	Max   float64 `json:"max_ms"`
}

func quantilesOf(times []time.Duration) Quantiles {
	var ms []float64
	for _, d := range times {
		ms = append(ms, d.Seconds()*1000)
	}
	slices.Sort(ms)
	return Quantiles{len(ms), percentile(ms, 50), percentile(ms, 99), ms[len(ms)-1]}
}

// Print writes the report as text.
func (r *ScheduleReport) Print(to io.Writer) error {
	_, err := fmt.Fprintf(to, `workers    %d
gangs      %d of %d workers, %d submitted a second
placed     %.0f gangs a second
wait       median %.0f ms, 99th percentile %.0f ms, at most %.0f ms
decisions  %d: median %.1f ms, 99th percentile %.1f ms, at most %.1f ms
`, r.Workers, r.Gangs, r.Size, r.Rate, r.PerS, r.Wait.P50, r.Wait.P99, r.Wait.Max, r.Decision.Count, r.Decision.P50, r.Decision.P99, r.Decision.Max)
	return err
}

func (o *ScheduleOptions) check() error {
	switch {
	case o.Workers < 1 || o.Workers > state.MaxWorkers:
		return fmt.Errorf("--workers %d: allowed: 1 to %d", o.Workers, state.MaxWorkers)
	case o.Size < 1 || o.Size > min(o.Workers, 1024):
		return fmt.Errorf("--size %d: allowed: 1 to %d", o.Size, min(o.Workers, 1024))
	case o.Gangs < 1 || o.Gangs > o.Workers/o.Size:
		return fmt.Errorf("--gangs %d: allowed: 1 to %d, so that all fit into %d workers", o.Gangs, o.Workers/o.Size, o.Workers)
	case o.Rate < 1 || o.Rate > 1_000_000:
		return fmt.Errorf("--rate %d: allowed: 1 to 1000000", o.Rate)
	}
	return nil
}

// MeasureSchedule starts a coordinator and workers that do nothing, and submits jobs.
func MeasureSchedule(ctx context.Context, o ScheduleOptions) (_ *ScheduleReport, err error) {
	if err := o.check(); err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	dir, err := os.MkdirTemp(o.Dir, "ringleader-schedule-")
	if err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	s := &simulation{o: o, attached: newCountdown(o.Workers), placed: newCountdown(o.Gangs), gangs: map[string]*placement{}}
	ctx, stop := context.WithCancel(ctx)
	defer func() { stop(); err = errors.Join(err, s.close()) }()
	if err := s.startCoordinator(ctx, dir); err != nil {
		return nil, err
	}
	if err := s.attachWorkers(ctx); err != nil {
		return nil, err
	}
	// Real workers have machines of their own, so their garbage takes no time from the coordinator.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	due, err := s.submitJobs(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.placed.wait(ctx, "place all gangs"); err != nil {
		return nil, err
	}
	decisions, err := s.takeDecisions()
	if err != nil {
		return nil, err
	}
	return s.makeReport(due, decisions), nil
}

func (s *simulation) makeReport(due map[string]time.Time, decisions []time.Duration) *ScheduleReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	var waits []time.Duration
	var first, last time.Time
	for id, at := range due {
		end := s.gangs[id].last
		waits = append(waits, end.Sub(at))
		if first.IsZero() || at.Before(first) {
			first = at
		}
		if end.After(last) {
			last = end
		}
	}
	return &ScheduleReport{Workers: s.o.Workers, Gangs: s.o.Gangs, Size: s.o.Size, Rate: s.o.Rate, PerS: float64(s.o.Gangs) / last.Sub(first).Seconds(),
		Wait: quantilesOf(waits), Decision: quantilesOf(decisions)}
}
