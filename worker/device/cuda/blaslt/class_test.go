package blaslt

import (
	"math/rand/v2"
	"testing"
)

func TestClass(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	alignment := func(n int) int { return min(n&-n, alignedElements) }
	for range 100_000 {
		cols := 1 + rng.IntN(1<<rng.IntN(22))
		s := Shape{Cols: cols, StrideC: cols + rng.IntN(20)}
		c := s.Class()
		if c.Cols < s.Cols || c.Cols > s.Cols+s.Cols/8 || c.StrideC < c.Cols {
			t.Fatalf("the class %+v does not cover %+v, or is too large", c, s)
		}
		if alignment(c.Cols) > alignment(s.Cols) || alignment(c.StrideC) != alignment(s.StrideC) {
			t.Fatalf("the class %+v is aligned otherwise than %+v", c, s)
		}
	}
}
