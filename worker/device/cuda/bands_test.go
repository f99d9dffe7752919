//go:build cuda

package cuda

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// drawBands returns a loss whose bands overlap, leave gaps and begin anywhere in each segment.
func drawBands(rng *rand.Rand) (*device.AllAction, []int32) {
	a := &device.AllAction{Pool: 1 + rng.IntN(1<<rng.IntN(18)), Seg: device.Segments{Host: []int32{0}}}
	a.Items.Rows = a.Pool + rng.IntN(500)
	positive := make([]int32, 20000)
	for j := range positive {
		positive[j] = rng.Int32N(int32(a.Items.Rows))
	}
	for range rng.IntN(8) {
		lo, hi, step, width := rng.Int32N(9000), int32(0), int32(1)<<rng.IntN(7), int32(1)<<rng.IntN(13)
		for range rng.IntN(700) {
			lo = min(lo+rng.Int32N(step), int32(len(positive)))
			hi = min(max(hi, lo+rng.Int32N(width)), int32(len(positive)))
			a.Lo, a.Hi = append(a.Lo, lo), append(a.Hi, hi)
		}
		a.Seg.Host = append(a.Seg.Host, int32(len(a.Lo)))
	}
	return a, positive
}

// TestBands checks on drawn losses that each token finds its own positives among its chunk's
// columns, that each column is in the one list of its item, and that chunks keep their limits.
func TestBands(t *testing.T) {
	var b bands // reused, as by a lane
	for seed := range uint64(200) {
		a, positive := drawBands(rand.New(rand.NewPCG(seed, 0)))
		b.divide(a, positive)
		pairs := 0
		for _, c := range b.chunks {
			items := b.item[c.positives.lo:c.positives.hi]
			for r := c.rows.lo; r < c.rows.hi; r++ {
				m, band := b.token[r], b.band[bandWords*r:]
				if !slices.Equal(items[int(band[3])-b.pool:][:band[2]], positive[a.Lo[m]:a.Hi[m]]) {
					t.Fatalf("seed %d: token %d has other columns than its positives", seed, m)
				}
				pairs += int(band[2])
			}
			rows, unpadded, first := c.rows.size(), len(items)-columnMultiple, b.token[c.rows.lo]
			if rows > maxChunkRows || unpadded > int(a.Hi[first]-a.Lo[first])+maxForeignPositives ||
				rows > minChunkRows && rows*(b.pool+unpadded) > maxChunkScores {
				t.Fatalf("seed %d: a chunk has %d rows, and %d + %d columns", seed, rows, b.pool, len(items))
			}
			listed, seen := slices.Repeat([]int32{-1}, len(items)), map[int32]bool{}
			for _, head := range b.heads[c.heads.lo:c.heads.hi] {
				seen[items[head]] = true
				for j := head; j >= 0; j = b.next[c.positives.lo+int(j)] {
					listed[j] = items[head]
				}
			}
			if !slices.Equal(listed, items) || len(seen) != c.heads.size() {
				t.Fatalf("seed %d: %d lists of %d items do not have each column once", seed, c.heads.size(), len(seen))
			}
		}
		for m := range a.Lo {
			pairs -= int(a.Hi[m] - a.Lo[m])
		}
		if pairs != 0 {
			t.Fatalf("seed %d: the chunks have %d pairs more than the tokens", seed, pairs)
		}
	}
}
