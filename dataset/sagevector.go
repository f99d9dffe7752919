package dataset

import (
	"math"

	"github.com/ringleader-dev/ringleader/dataset/pinnersage"
)

// PinnerSage is the name of the user vectors that an import computes.
const PinnerSage = "pinnersage"

// SageVector returns the user's PinnerSage vector as of the start of the day (UTC) of a time. items
// are the content vectors, and positive tells which types of actions choose an item. An import and
// a server use the same vectors.
func (q *Sequence) SageVector(timeMS int64, items Vectors, positive []bool) []float32 {
	start := timeMS / dayMS * dayMS
	var chosen [][]float32
	var ages []float64
	for i := q.Past(start) - 1; i >= 0 && len(chosen) < pinnersage.MaxItems; i-- {
		age := float64(start-q.TimeMS[i]) / dayMS
		if age > pinnersage.MaxAgeDays {
			break
		}
		if positive[q.Action[i]] {
			chosen, ages = append(chosen, unitVector(items, int(q.Item[i]))), append(ages, age)
		}
	}
	return pinnersage.Average(chosen, ages, items.Cols)
}

// unitVector returns the vector of an item, scaled to length 1.
func unitVector(items Vectors, item int) []float32 {
	out, norm := make([]float32, items.Cols), 0.0
	row := items.ReadRow(item, out)
	for _, x := range row {
		norm += float64(x) * float64(x)
	}
	norm = math.Sqrt(max(norm, 1e-24))
	for j, x := range row {
		out[j] = float32(float64(x) / norm)
	}
	return out
}
