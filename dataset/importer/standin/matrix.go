package standin

import (
	"runtime"
	"sync"
	"sync/atomic"

	"gonum.org/v1/gonum/floats"

	"github.com/ringleader-dev/ringleader/internal/rowsum"
)

// dense is a row-major matrix.
type dense struct {
	rows, cols int
	data       []float64
}

func newDense(rows, cols int) *dense { return &dense{rows, cols, make([]float64, rows*cols)} }

func (d *dense) row(i int) []float64 { return d.data[i*d.cols : (i+1)*d.cols : (i+1)*d.cols] }

// normaliseRows scales rows to length 1. Rows of zeros stay.
func (d *dense) normaliseRows() {
	for i := range d.rows {
		normalise(d.row(i))
	}
}

func joinColumns(a, b *dense) *dense {
	out := newDense(a.rows, a.cols+b.cols)
	for i := range a.rows {
		copy(out.row(i), a.row(i))
		copy(out.row(i)[a.cols:], b.row(i))
	}
	return out
}

// sparse is a matrix in compressed rows.
type sparse struct {
	cols   int
	offset []int
	column []int32
	value  []float32
}

func newSparse(cols int) *sparse { return &sparse{cols: cols, offset: []int{0}} }

func (s *sparse) rows() int { return len(s.offset) - 1 }

// endRow ends a row.
func (s *sparse) endRow() { s.offset = append(s.offset, len(s.column)) }

func (s *sparse) transpose() *sparse {
	t := &sparse{cols: s.rows(), offset: make([]int, s.cols+1), column: make([]int32, len(s.column)), value: make([]float32, len(s.value))}
	for _, c := range s.column {
		t.offset[c+1]++
	}
	for c := range s.cols {
		t.offset[c+1] += t.offset[c]
	}
	next := append([]int(nil), t.offset...)
	for i := range s.rows() {
		for k := s.offset[i]; k < s.offset[i+1]; k++ {
			at := next[s.column[k]]
			next[s.column[k]]++
			t.column[at], t.value[at] = int32(i), s.value[k]
		}
	}
	return t
}

// multiply returns s*d. One goroutine sums each row of the result, in the order of the entries, so
// the result does not depend on the number of goroutines.
func (s *sparse) multiply(d *dense) *dense {
	out := newDense(s.rows(), d.cols)
	inParallel(s.rows(), func(from, to int) {
		for i := from; i < to; i++ {
			first, end := s.offset[i], s.offset[i+1]
			d.addRows(out.row(i), s.column[first:end], s.value[first:end])
		}
	})
	return out
}

// addRows adds multiples of some rows to sum, in their order.
func (d *dense) addRows(sum []float64, rows []int32, factors []float32) {
	adder := rowsum.Adder[float64]{Sum: sum}
	for k, row := range rows {
		adder.Add(float64(factors[k]), d.row(int(row)))
	}
	adder.Flush()
}

// gramMatrix returns the product of d's transpose and d.
func (d *dense) gramMatrix() *dense {
	g := newDense(d.cols, d.cols)
	for i := range d.rows {
		row := d.row(i)
		for c, x := range row {
			floats.AddScaled(g.row(c)[c:], x, row[c:])
		}
	}
	for a := range d.cols {
		for b := range a {
			g.row(a)[b] = g.row(b)[a]
		}
	}
	return g
}

// inParallel divides 0..n-1 into ranges and calls f for each range, on several goroutines.
func inParallel(n int, f func(from, to int)) {
	const run = 64
	var taken atomic.Int64
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for to := int(taken.Add(run)); to-run < n; to = int(taken.Add(run)) {
				f(to-run, min(to, n))
			}
		})
	}
	wg.Wait()
}
