package dataset_test

import (
	"math"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
)

// TestDegrees: two values are one standard deviation from their mean. Item 2 is only listed.
func TestDegrees(t *testing.T) {
	const day = 24 * 3600 * 1000
	d := dataset.NewDegrees(3, []bool{true, false}, 100*day)
	d.Add(&dataset.Sequence{
		TimeMS: []int64{1 * day, 72 * day, 80 * day, 93 * day, 99 * day, 100 * day, 101 * day},
		Item:   []int32{0, 0, 0, 0, 0, 1, 1},
		Action: []int32{0, 0, 0, 0, 1, 0, 0},
	})
	unseen := func(a, b float64) float64 {
		return -(math.Log1p(a) + math.Log1p(b)) / math.Abs(math.Log1p(a)-math.Log1p(b))
	}
	want := []float64{1, 1, -1, -1, -1, 1, unseen(4, 1), unseen(2, 1), unseen(0, 1)}
	for i, x := range d.Columns(1, 4+dataset.DegreeColumns) {
		if math.Abs(float64(x)-want[i]/2) > 1e-6 {
			t.Errorf("item %d, column %d is %g, want %g", i/3, i%3, x, want[i]/2)
		}
	}
}
