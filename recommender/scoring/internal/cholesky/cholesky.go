// Package cholesky solves symmetric, positive definite systems. Matrices are stored by row.
//
// gonum can do the same, but its kernels use only SSE2, and they were the largest cost of an
// evaluation. Here, all work is subtracting rows from each other, which package rowsum does.
package cholesky

import (
	"errors"
	"math"

	"gonum.org/v1/gonum/floats"

	"github.com/ringleader-dev/ringleader/internal/rowsum"
)

// Factor is the upper triangular matrix U with U'U = A.
type Factor struct {
	n int
	u []float64
}

// Factorize overwrites the upper triangle of the n x n matrix a with its factor.
func Factorize(a []float64, n int) (*Factor, error) {
	f := &Factor{n, a}
	sweep{
		matrix: a, rows: n,
		weigh:   func(target, source int) float64 { return a[source*n+target] },
		columns: func(target, _ int) (int, int) { return target, n },
		divisor: func(target int) float64 { return math.Sqrt(f.diagonal(target)) },
	}.run()
	for i := range n {
		if !(f.diagonal(i) > 0) { // also NaN
			return nil, errors.New("the matrix is not positive definite")
		}
	}
	return f, nil
}

func (f *Factor) diagonal(i int) float64 { return f.u[i*f.n+i] }

// Solve replaces b, which has n rows, with inverse(A) b.
func (f *Factor) Solve(b []float64) {
	all := func(_, _ int) (int, int) { return 0, len(b) / f.n }
	f.substitute(b, all)
}

// Invert returns the inverse of A.
func (f *Factor) Invert() []float64 {
	n := f.n
	inverse := make([]float64, n*n)
	for i := range n {
		inverse[i*n+i] = 1
	}
	lowerTriangle := func(target, source int) (int, int) { return 0, min(target, source) + 1 }
	f.substitute(inverse, lowerTriangle)
	for i := range n {
		for j := range i {
			inverse[j*n+i] = inverse[i*n+j]
		}
	}
	return inverse
}

// substitute divides b by U', and then by U.
func (f *Factor) substitute(b []float64, columns func(target, source int) (first, end int)) {
	s := sweep{matrix: b, rows: f.n, columns: columns, divisor: f.diagonal}
	s.weigh = func(target, source int) float64 { return f.u[source*f.n+target] }
	s.run()

	s.weigh = func(target, source int) float64 { return f.u[target*f.n+source] }
	s.upwards = true
	s.run()
}

// sweep finishes the rows of a matrix in order. From each row, the target, it subtracts a multiple
// of each finished row, the source, and then divides it.
type sweep struct {
	matrix  []float64
	rows    int
	upwards bool // from the last row to the first
	weigh   func(target, source int) float64
	divisor func(target int) float64
	// columns returns the part of the target that this source and all earlier ones can change.
	columns func(target, source int) (first, end int)
}

// blockRows targets share each group of sources while it is in the processor's cache.
const blockRows = 2 * rowsum.GroupRows

func (s sweep) run() {
	for block := 0; block < s.rows; block += blockRows {
		blockEnd := min(block+blockRows, s.rows)
		for group := 0; group < block; group += rowsum.GroupRows {
			for turn := block; turn < blockEnd; turn++ {
				s.subtract(turn, group, group+rowsum.GroupRows)
			}
		}
		for turn := block; turn < blockEnd; turn++ {
			if turn > block {
				s.subtract(turn, block, turn)
			}
			target := s.rowAt(turn)
			first, end := s.columns(target, target)
			floats.Scale(1/s.divisor(target), s.matrix[target*s.width():][first:end])
		}
	}
}

func (s *sweep) width() int { return len(s.matrix) / s.rows }

func (s *sweep) rowAt(turn int) int {
	if s.upwards {
		return s.rows - 1 - turn
	}
	return turn
}

// subtract takes the rows of the turns from firstTurn up to endTurn off the row of one turn.
func (s *sweep) subtract(turn, firstTurn, endTurn int) {
	width := s.width()
	target := s.rowAt(turn)
	first, end := s.columns(target, s.rowAt(endTurn-1))
	sum := rowsum.Adder[float64]{Sum: s.matrix[target*width:][first:end]}
	for earlier := firstTurn; earlier < endTurn; earlier++ {
		source := s.rowAt(earlier)
		sum.Add(-s.weigh(target, source), s.matrix[source*width+first:])
	}
	sum.Flush()
}
