package ieee

import (
	"math"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/counter"
)

// TestNormals checks the bits on which the first parameters of all versions depend.
func TestNormals(t *testing.T) {
	const key, first, ofVersion07 = 7, 5, 3156911681501630969
	x := make([]float64, 1_000_003)
	Normals(x, key, first)
	var hash uint64
	for i, got := range x {
		if want := plainNormal(key, first+uint64(i)); got != want {
			t.Fatalf("number %d is %v, alone %v", i, got, want)
		}
		hash = hash*31 + math.Float64bits(got)
	}
	if hash != ofVersion07 {
		t.Errorf("the numbers have the hash %d, want %d", hash, uint64(ofVersion07))
	}
}

// plainNormal returns number i of a stream of standard normal variables (Box-Muller).
func plainNormal(key, i uint64) float64 {
	radius := math.Sqrt(-2 * Log(1-counter.Unit(key, 2*i))) // the argument is in (0, 1]
	return float64(radius * CosTurn(counter.Unit(key, 2*i+1)))
}
