package parts

import (
	"cmp"
	"crypto/sha3"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Order says how a job reads its stream. streams.py describes the order.
type Order struct {
	Seed     uint64 `json:"seed"`
	Shards   int    `json:"shards"`
	Batch    int    `json:"batch"`
	Block    int    `json:"block"`
	Epochs   int64  `json:"epochs"` // 0: the stream has no end
	Columns  bool   `json:"columns"`
	Shuffled bool   `json:"shuffled"`
	Compared bool   `json:"compared"` // a second reading must give the same examples
}

// Deal returns the parts of a pass, by their places.
func (o Order) Deal(parts int, pass int64) []int {
	dealt := make([]int, parts)
	for i := range dealt {
		dealt[i] = i
	}
	if o.Shuffled {
		keys := sha3.SumSHAKE128(fmt.Appendf(nil, "(%d, 'order', %d)", o.Seed, pass), 8*parts)
		key := func(part int) uint64 { return binary.LittleEndian.Uint64(keys[8*part:]) }
		slices.SortFunc(dealt, func(a, b int) int { return cmp.Or(cmp.Compare(key(a), key(b)), a-b) })
	}
	return dealt
}

// EstimateFill returns the share of a whole batch that the steps of a job with epochs have on
// average, if rows have equal sizes. A shard whose parts have ended is idle until the last step.
// Without the sizes of all parts it counts them as equal.
func (o Order) EstimateFill(list []Part) float64 {
	const maxPasses = 16 // later ones are dealt alike
	isMeasured := !slices.ContainsFunc(list, func(p Part) bool { return p.Size == NoFile || len(p.Begun) > 0 })
	loads, total := make([]int64, o.Shards), int64(0)
	for pass := range min(o.Epochs, maxPasses) {
		for place, i := range o.Deal(len(list), pass) {
			size := int64(1)
			if isMeasured {
				size = list[i].Size
			}
			if pass >= list[i].Passes {
				loads[(pass*int64(len(list))+int64(place))%int64(o.Shards)] += size
				total += size
			}
		}
	}
	if total == 0 {
		return 1
	}
	return float64(total) / float64(slices.Max(loads)) / float64(o.Shards)
}

// Progress returns the job's parts with all that was trained of them, by the job at these positions
// and by its ancestors. Without positions the job has trained nothing.
func (r *Record) Progress(o Order, positions []checkpoints.Position) []Part {
	now, n := slices.Clone(r.Parts), int64(len(r.Parts))
	lowest, highest, isOpen := checkpoints.FindPasses(positions)
	if n == 0 || len(positions) == 0 {
		return now
	}
	if o.Epochs > 0 {
		if highest = o.Epochs - 1; !isOpen {
			lowest = o.Epochs
		}
	}
	for i := range now { // all shards are beyond the passes before the lowest
		now[i].Passes, now[i].Begun = max(now[i].Passes, lowest), nil
	}
	for pass := lowest; pass <= highest; pass++ {
		for place, i := range o.Deal(int(n), pass) {
			turn := pass*n + int64(place)
			shard := turn % int64(len(positions))
			at, later := positions[shard], pass-r.Parts[i].Passes
			if later < 0 {
				continue
			}
			reading := Reading{Order: o, Digest: r.Digest, Part: i, Pass: pass}
			if inherited := r.Parts[i].Begun; later < int64(len(inherited)) {
				reading = inherited[later]
			}
			open := cmp.Or(at.Pass*n+at.Place, shard)
			if turn == open && at.Offset > 0 {
				reading.Offset, reading.Hash = at.Offset, at.Hash
			}
			if at.HasEnded() || turn < open {
				now[i].Passes++
			} else if reading.Offset > 0 {
				now[i].Begun = append(now[i].Begun, reading)
			}
		}
	}
	return now
}
