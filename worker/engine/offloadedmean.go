package engine

import (
	"errors"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training/offload"
)

// offloadedMean is one pass in which a program's GPU fetches the summed words, and computes their
// totals and their mean. The sums stay where the all-reduce has left them, so the host can still
// take over at any time. A nil *offloadedMean stands for a pass that is not offloaded.
type offloadedMean struct {
	averager offload.Averager
	codec    *blockFloat[int32]
	compares bool // the host computes the mean too

	sums    [][]int32     // by number of the bucket: in the window, or in the lane's words
	arrived chan struct{} // signals a new entry in sums; capacity 1
	// hasTotals says that the GPU has counted the exact totals of this member's words. It changes
	// only before the lane releases its first bucket.
	hasTotals bool
	totals    []int64 // of the summed words on the GPU
}

// FetchesSums tells whether a program's GPU reads summed gradients where the all-reduce leaves
// them, so that the host does not copy them.
func (e *Engine) FetchesSums() bool {
	return e.sum != nil && e.sum.wordBytes == 4 && e.lanes[0].averager != nil
}

// beginOffloading returns nil if the host computes this pass's mean alone.
func (s *gradientSum) beginOffloading() *offloadedMean {
	e := s.engine
	c, ok := s.codec.(*blockFloat[int32])
	if !ok || !e.FetchesSums() || c.region == nil {
		return nil
	}
	c.window.Whole, c.onSum = len(c.region.Bytes), nil
	averager := e.lanes[0].averager
	place := averager.BeginPass(s.step, len(s.buckets), e.bucketSize)
	// After wrong totals, the host's own checks tell which member has changed the words.
	if place == offload.OnHost || s.hadWrongTotals {
		return nil
	}
	m := &offloadedMean{
		averager: averager, codec: c, compares: place == offload.OnBoth || e.keepHashes,
		sums: make([][]int32, len(s.buckets)), arrived: make(chan struct{}, 1),
	}
	c.onSum = m.markSummed
	return m
}

// trustTotals says whether the totals that the lane will count are exact.
func (m *offloadedMean) trustTotals(areExact bool) {
	if m != nil {
		m.hasTotals = areExact && !m.compares
	}
}

func (m *offloadedMean) knowsTotals() bool { return m != nil && m.hasTotals }

// markSummed takes the sum of a bucket, or of several joined ones.
func (m *offloadedMean) markSummed(b bucket, sum []int32) {
	c := m.codec
	file, number := c.region.File, b.lo/c.bucketSize
	if &sum[0] != &c.host[b.lo] {
		file = c.window.File()
	}
	for part := range slices.Chunk(sum, c.bucketSize) {
		m.sums[number] = part
		m.averager.MarkSummed(number, file)
		number++
	}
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
		m.markSummed(bucket{hi: grad.N}, m.codec.host)
	}
	mean, err := m.averager.TakeMean(m.describeScaling(count))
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

// describeScaling also computes the means of the few blocks that have carries.
func (m *offloadedMean) describeScaling(count int64) offload.Scaling {
	c, x := m.codec, m.codec.exponents
	scaling := offload.Scaling{Exponents: x.forPass(x.wide), Fraction: c.fraction, Count: count, WithHash: m.compares}
	for i, block := range x.outliers.blocks {
		carries := x.outliers.sum[i*exact.BlockElements:][:exact.BlockElements]
		if !slices.ContainsFunc(carries, func(carry int32) bool { return carry != 0 }) {
			continue
		}
		at := block * exact.BlockElements
		words := m.sums[at/c.bucketSize][at%c.bucketSize:]
		var means [exact.BlockElements]float32
		for k, word := range words[:min(len(words), len(means))] {
			means[k] = exact.JoinOutlier(carries[k], int64(word), scaling.Exponents[block], c.fraction, float64(count))
		}
		scaling.Blocks, scaling.Means = append(scaling.Blocks, int64(block)), append(scaling.Means, means[:]...)
	}
	return scaling
}

// copyToLane copies the sums that are in the window to the first lane's words.
func (m *offloadedMean) copyToLane() error {
	c := m.codec
	for number, sum := range m.sums {
		lo := number * c.bucketSize
		device.QueueUpload(c.uploader, c.lanes[0].Slice(lo, lo+len(sum)), sum)
	}
	return c.uploader.Sync()
}
