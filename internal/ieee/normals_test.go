package ieee

import (
	"math"
	"testing"
)

// TestNormals checks the bits on which the first parameters of all versions depend.
func TestNormals(t *testing.T) {
	const key, first, ofVersion07 = 7, 5, 3156911681501630969
	x := make([]float64, 1_000_003)
	Normals(x, key, first)
	var hash uint64
	for i, got := range x {
		if want := Normal(key, first+uint64(i)); got != want {
			t.Fatalf("number %d is %v, alone %v", i, got, want)
		}
		hash = hash*31 + math.Float64bits(got)
	}
	if hash != ofVersion07 {
		t.Errorf("the numbers have the hash %d, want %d", hash, uint64(ofVersion07))
	}
}
