// Package rowsum adds scaled rows to a vector. It gives the bits of one AXPY for each row, but with
// AVX2 it adds eight rows in one pass, so the processor waits for their memory at the same time.
package rowsum

import (
	"gonum.org/v1/gonum/blas/blas32"
	"gonum.org/v1/gonum/floats"
)

// GroupRows is the number of rows that are added in one pass.
const GroupRows = 8

// Adder collects rows for Sum, which is complete only after Flush.
type Adder[T float32 | float64] struct {
	Sum     []T
	rows    [GroupRows][]T
	factors [GroupRows]T
	pending int
}

// Add adds factor times the first len(a.Sum) elements of row. The row must not change until Flush.
func (a *Adder[T]) Add(factor T, row []T) {
	a.rows[a.pending] = row[:len(a.Sum)]
	a.factors[a.pending] = factor
	a.pending++
	if a.pending == GroupRows {
		a.Flush()
	}
}

// Flush adds the pending rows.
func (a *Adder[T]) Flush() {
	switch a := any(a).(type) {
	case *Adder[float64]:
		if hasGroups && a.pending == GroupRows {
			addGroup64(a.Sum, &a.rows, &a.factors)
			break
		}
		for k, row := range a.rows[:a.pending] {
			floats.AddScaled(a.Sum, a.factors[k], row)
		}
	case *Adder[float32]:
		if hasGroups && a.pending == GroupRows {
			addGroup32(a.Sum, &a.rows, &a.factors)
			break
		}
		sum := blas32.Vector{N: len(a.Sum), Inc: 1, Data: a.Sum}
		for k, row := range a.rows[:a.pending] {
			blas32.Axpy(a.factors[k], blas32.Vector{N: len(row), Inc: 1, Data: row}, sum)
		}
	}
	a.pending = 0
}
