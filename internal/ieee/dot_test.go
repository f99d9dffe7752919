package ieee

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestDotProductHasThePlainBits(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for n := range 200 {
		a, b := make([]float32, n), make([]float32, n+3)
		for i := range a {
			a[i], b[i] = float32(rng.NormFloat64()), float32(rng.NormFloat64())
		}
		if got, want := DotProduct(a, b), addProductsPlainly(a, b); math.Float32bits(got) != math.Float32bits(want) {
			t.Errorf("%d elements: %v, want %v", n, got, want)
		}
	}
}
