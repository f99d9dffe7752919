package cholesky

import (
	"math/rand/v2"
	"slices"
	"testing"

	"gonum.org/v1/gonum/mat"
)

func TestResultsEqualGonums(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	draw := func(rows, columns int) *mat.Dense {
		m := mat.NewDense(rows, columns, nil)
		m.Apply(func(int, int, float64) float64 { return random.NormFloat64() }, m)
		return m
	}
	for n := 1; n < 4*blockRows; n++ {
		var a mat.SymDense
		a.SymOuterK(1, draw(n, n+5))
		f, err := Factorize(slices.Clone(a.RawSymmetric().Data), n)
		if err != nil {
			t.Fatal(err)
		}

		var inverse, solution mat.Dense
		if err := inverse.Inverse(&a); err != nil {
			t.Fatal(err)
		}
		if !mat.EqualApprox(mat.NewDense(n, n, f.Invert()), &inverse, 1e-10) {
			t.Errorf("size %d: the inverses differ", n)
		}
		b := draw(n, 1+random.IntN(9))
		solution.Mul(&inverse, b)
		f.Solve(b.RawMatrix().Data)
		if !mat.EqualApprox(b, &solution, 1e-10) {
			t.Errorf("size %d: the solutions differ", n)
		}
	}
}

func TestIndefiniteMatricesAreRefused(t *testing.T) {
	for _, a := range [][]float64{{1, 2, 2, 1}, {1, 1, 1, 1}, {0, 0, 0, 1}} {
		if _, err := Factorize(slices.Clone(a), 2); err == nil {
			t.Errorf("%v has a factor", a)
		}
	}
}
