package scoring

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/floats"

	"github.com/ringleader-dev/ringleader/internal/rowsum"
	"github.com/ringleader-dev/ringleader/recommender/scoring/internal/elementwise"
)

// table holds values by column, so that vector instructions run along the rows. A row's result then
// does not depend on the other rows.
type table struct {
	rows int
	data []float64
}

// reset sets the size, and all values to 0.
func (t *table) reset(rows, columns int) {
	t.resize(rows, columns)
	clear(t.data)
}

// resize sets the size, and leaves any values.
func (t *table) resize(rows, columns int) {
	t.rows, t.data = rows, slices.Grow(t.data[:0], rows*columns)[:rows*columns]
}

func (t *table) column(k int) []float64 { return t.data[k*t.rows:][:t.rows] }
func (t *table) at(row, k int) *float64 { return &t.data[k*t.rows+row] }

// layer is an affine map. Its parameters begin at first, and are outputs x (inputs + 1): each row
// ends with its bias.
type layer struct {
	name                   string
	first, inputs, outputs int
}

func (l layer) end() int { return l.first + l.outputs*(l.inputs+1) }

func (l layer) rowOf(params []float64, output int) []float64 {
	return params[l.first+output*(l.inputs+1):][:l.inputs+1]
}

// addOutput adds the layer's output to out.
func (l layer) addOutput(params []float64, in, out *table) {
	for j := range l.outputs {
		weights, column := l.rowOf(params, j), out.column(j)
		floats.AddConst(weights[l.inputs], column)
		sum := rowsum.Adder[float64]{Sum: column}
		for k, w := range weights[:l.inputs] {
			sum.Add(w, in.column(k))
		}
		sum.Flush()
	}
}

func (l layer) addGradient(gradient []float64, in, dOut *table) {
	for j := range l.outputs {
		sums, column := l.rowOf(gradient, j), dOut.column(j)
		for k := range l.inputs {
			sums[k] += floats.Dot(column, in.column(k))
		}
		for _, d := range column { // the order of floats.Sum depends on the address
			sums[l.inputs] += d
		}
	}
}

// perceptron has one hidden layer. Its activation, x (1 + x / sqrt(1 + x^2)) / 2, has the shape of
// GELU, but is cheaper and needs no function that NumPy lacks.
type perceptron struct{ hidden, output layer }

func newPerceptron(name string, first, inputs, hidden, outputs int) perceptron {
	l := layer{name + "_hidden", first, inputs, hidden}
	return perceptron{l, layer{name + "_output", l.end(), hidden, outputs}}
}

// activations are the values of one pass through a perceptron.
type activations struct{ in, hidden, slopes, out, dOut, dHidden table }

// forward computes a.out from a.in, and clears a.dOut.
func (p perceptron) forward(params []float64, a *activations) {
	a.hidden.reset(a.in.rows, p.hidden.outputs)
	a.slopes.resize(a.in.rows, p.hidden.outputs)
	a.out.reset(a.in.rows, p.output.outputs)
	a.dOut.reset(a.in.rows, p.output.outputs)
	p.hidden.addOutput(params, &a.in, &a.hidden)
	activateAll(a.hidden.data, a.slopes.data)
	p.output.addOutput(params, &a.hidden, &a.out)
}

func activate(x float64) (y, slope float64) {
	r := 1 / math.Sqrt(1+x*x)
	gate := (1 + x*r) / 2
	return x * gate, gate + x*r*r*r/2
}

func activateAll(values, slopes []float64) {
	for i := elementwise.Activate(values, slopes); i < len(values); i++ {
		values[i], slopes[i] = activate(values[i])
	}
}

// backward adds the gradient that follows from a.dOut.
func (p perceptron) backward(params, gradient []float64, a *activations) {
	p.output.addGradient(gradient, &a.hidden, &a.dOut)
	a.dHidden.reset(a.in.rows, p.hidden.outputs)
	for j := range p.output.outputs {
		for k, w := range p.output.rowOf(params, j)[:p.output.inputs] {
			floats.AddScaled(a.dHidden.column(k), w, a.dOut.column(j))
		}
	}
	floats.Mul(a.dHidden.data, a.slopes.data)
	p.hidden.addGradient(gradient, &a.in, &a.dHidden)
}
