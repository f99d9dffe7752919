package engine

import (
	"errors"
	"math"
	"os"
	"slices"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training/offload"
)

// offloadedMean is one pass in which a program's GPU fetches the summed words, and computes their
// totals and their mean. The sums stay where the all-reduce has left them, so the host can still
// take over at any time. The sum of a member that is alone stays on the GPU until the host does. A
// nil *offloadedMean stands for a pass that is not offloaded.
type offloadedMean struct {
	averager offload.Averager
	compares bool // the host computes the mean too

	arrived chan struct{} // signals that a bucket has been summed; capacity 1
	// hasTotals says that the GPU has counted the exact totals of this member's words. It changes
	// only before the lane releases its first bucket.
	hasTotals bool
	totals    []int64 // of the summed words on the GPU
}

// FetchesSums tells whether a program's GPU reads summed gradients where the all-reduce leaves
// them, so that the host does not copy them.
func (e *Engine) FetchesSums() bool {
	return e.sum != nil && e.sum.wordBytes >= 4 && e.lanes[0].averager != nil
}

// beginOffloading returns nil if the host computes this pass's mean alone.
func (s *gradientSum) beginOffloading() *offloadedMean {
	e := s.engine
	if !e.FetchesSums() || !s.followSums(nil) {
		return nil
	}
	averager := e.lanes[0].averager
	place := averager.BeginPass(s.step, len(s.buckets), e.bucketSize, s.wordBytes)
	// After wrong totals, the host's own checks tell which member has changed the words.
	if place == offload.OnHost || s.hadWrongTotals {
		return nil
	}
	m := &offloadedMean{averager: averager, compares: place == offload.OnBoth || e.keepHashes, arrived: make(chan struct{}, 1)}
	s.followSums(m.markSummed)
	return m
}

// trustTotals says whether the totals that the lane will count are exact.
func (m *offloadedMean) trustTotals(areExact bool) {
	if m != nil {
		m.hasTotals = areExact && !m.compares
	}
}

func (m *offloadedMean) knowsTotals() bool { return m != nil && m.hasTotals }

func (m *offloadedMean) markSummed(bucket int, file *os.File) {
	m.averager.MarkSummed(bucket, file)
	select {
	case m.arrived <- struct{}{}:
	default:
	}
}

// uploadUntil keeps the GPU uploading between the last shard and the end of the all-reduce.
func (m *offloadedMean) uploadUntil(summed <-chan struct{}) error {
	for m != nil {
		select {
		case <-summed:
			return nil
		case <-m.arrived:
			if err := m.averager.Upload(); err != nil {
				return err
			}
		}
	}
	return nil
}

// takeMean computes the mean of the pass, and returns the totals of its words. If the mean is only
// on the GPU, s.offloaded stays set.
func (s *gradientSum) takeMean(count int64) ([]int64, error) {
	m, grad := s.offloaded, s.engine.lanes[0].grad
	if m == nil || len(s.engine.failures) > 0 {
		return s.takeMeanOnHost(grad, count)
	}
	if s.alone {
		s.markOwnSum()
	}
	scaling := s.describeScaling()
	scaling.Count, scaling.WithHash = count, m.compares
	mean, err := m.averager.TakeMean(scaling)
	switch {
	case errors.Is(err, offload.ErrOnHost):
		return s.takeMeanOnHost(grad, count)
	case err != nil:
		return nil, err
	case !m.compares:
		s.meanCount, s.meanNorm, m.totals = count, math.Sqrt(mean.SquaredNorm), mean.Totals
		return mean.Totals, nil
	}
	totals, err := s.takeMeanOnHost(grad, count)
	if err != nil {
		return nil, err
	}
	var hash uint64
	beatDuring(s.engine.heartbeat, func() { hash = offload.Hash(device.View(s.engine.dev, grad)) })
	if !slices.Equal(totals, mean.Totals) || hash != mean.Hash || s.meanNorm != math.Sqrt(mean.SquaredNorm) {
		m.averager.Distrust(s.step, "the mean gradient")
	}
	return totals, nil
}
