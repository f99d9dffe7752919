package scoring

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestElementaryFunctionsEqualTheLibrarys(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	compare := func(name string, x, got, want float64) {
		if got != want && !(math.Abs(got-want) <= 1e-12*math.Abs(want)) {
			t.Fatalf("%s(%g) is %g, want %g", name, x, got, want)
		}
	}
	for i := range 20_000 {
		for _, x := range []float64{math.Exp(60*random.Float64() - 30), float64(i) / tableSize} {
			compare("log1p", x, log1p(x), math.Log1p(x))
			compare("asinh", -x, asinh(-x), math.Asinh(-x))
			compare("exp2", x, exp2(x), math.Exp2(x))
			compare("exp2", -x, exp2(-x), math.Exp2(-x))
		}
	}
}
