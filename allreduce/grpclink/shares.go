package grpclink

import (
	"slices"
	"time"
)

// A frame has arrived when its last piece has, so with equal pieces the slowest flow would set the
// pace of all. The sender therefore compares how long its flows are busy. One that needs longer
// than the others gets smaller pieces, and slowly larger ones again.
const (
	// sharePeriod is the busy time after which flows are compared. The kernel counts it in ticks of
	// up to 10 ms.
	sharePeriod = 100 * time.Millisecond
	lateFlow    = 1.15 // times as long as the others
	shareGrowth = 1.03 // in each period
	leastShare  = 1.0 / 256
	// activeFlow is the fraction of a period's frames, by size, in which a flow must have had a
	// piece for others to be compared with it. An idle flow is not a fast one.
	activeFlow = 0.75
)

// shares divides frames among flows.
type shares struct {
	weights [maxFlows]float64       // 1 for the fastest flow
	busy    [maxFlows]time.Duration // at the last comparison
	flows   int                     // at the last comparison
	// frameBytes is the total size of the frames in which each flow has had a part since the last
	// comparison. The first flow has a part in all of them.
	frameBytes [maxFlows]int64
}

func newShares() (s shares) {
	for i := range s.weights {
		s.weights[i] = 1
	}
	return s
}

func (s *shares) isSlow(flow int) bool { return s.weights[flow] < 0.5 }

// recordFrame notes that the first count flows carry a frame, unless it is too small to be cut.
func (s *shares) recordFrame(bytes, count int) {
	if bytes < 2*minPiece {
		return
	}
	for i := range count {
		s.frameBytes[i] += int64(bytes)
	}
}

// adapt takes the times for which the flows have been busy since they were opened.
func (s *shares) adapt(busy []time.Duration) {
	var took, full []time.Duration
	for i, total := range busy {
		took = append(took, total-s.busy[i])
		isActive := float64(s.frameBytes[i]) >= activeFlow*float64(s.frameBytes[0])
		if isActive && !s.isSlow(i) {
			full = append(full, took[i])
		}
	}
	if len(busy) == s.flows && slices.Max(took) < sharePeriod {
		return
	}
	copy(s.busy[:], busy)
	clear(s.frameBytes[:])
	if len(busy) != s.flows {
		s.flows = len(busy)
		return // new flows have carried less
	}
	if len(full) == 0 {
		full = append(full, took[0]) // only slow flows were active
	}
	slices.Sort(full)
	usual, weights := float64(max(full[len(full)/3], sharePeriod/4)), s.weights[:len(busy)]
	for i, t := range took {
		if ratio := float64(t) / usual; ratio > lateFlow {
			weights[i] = max(leastShare, weights[i]/ratio/lateFlow)
		} else {
			weights[i] = min(1, weights[i]*shareGrowth)
		}
	}
	largest := slices.Max(weights)
	for i := range weights {
		weights[i] /= largest
	}
}

// cut returns the pieces of a payload for the first count flows, and records the frame.
func (s *shares) cut(payload []byte, count int) (pieces [maxFlows][]byte) {
	s.recordFrame(len(payload), count)
	total := 0.0
	for _, w := range s.weights[:count] {
		total += w
	}
	whole := float64(len(payload))
	for i, w := range s.weights[:count] {
		size := min(len(payload), (int(whole*w/total)+pieceAlign)&^(pieceAlign-1))
		pieces[i], payload = payload[:size], payload[size:]
	}
	return pieces
}
