package engine

import (
	"math/rand/v2"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce/exact"
)

func TestThreadsHashExponentsAsACheckpointDoes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1 << 16, 2<<16 + 5} {
		e := make([]int8, n)
		for i := range e {
			e[i] = int8(random.Uint32())
		}
		if got, want := hashExponents(e, 99), exact.HashWords(exact.ExponentWords(e), 99); got != want {
			t.Errorf("%d exponents: hash %x, want %x", n, got, want)
		}
	}
}
