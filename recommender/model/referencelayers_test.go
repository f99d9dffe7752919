package model

import (
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// referenceLayers computes layers in float64, row by row. The references of both networks consist
// of them.
type referenceLayers struct {
	p       map[string][]float64 // parameters by tensor
	heads   int
	causal  bool    // a token sees only itself and the tokens before it
	dropout float32 // the fraction of elements that become 0
	seed    uint64
	step    ringleader.Step // of the batch, like shard
	shard   ringleader.Shard
}

// float64s returns parameters by tensor.
func float64s(m interface{ Tensors() []training.Tensor }, flat []float32) map[string][]float64 {
	p := map[string][]float64{}
	for _, t := range m.Tensors() {
		x := make([]float64, t.Len())
		for i := range x {
			x[i] = float64(flat[t.Offset+i])
		}
		p[t.Name] = x
	}
	return p
}

func normalise[T float32 | float64](x []T) {
	var n float64
	for _, v := range x {
		n += float64(v) * float64(v)
	}
	n = max(math.Sqrt(n), 1e-12)
	for i := range x {
		x[i] = T(float64(x[i]) / n)
	}
}

func dot(a, b []float64) float64 {
	s := 0.0
	for i := range a {
		s += a[i] * b[i]
	}
	return s
}

func (r *referenceLayers) linear(name string, x []float64) []float64 {
	w, y := r.p[name+".weight"], slices.Clone(r.p[name+".bias"])
	for o := range y {
		y[o] += dot(w[o*len(x):(o+1)*len(x)], x)
	}
	return y
}

func (r *referenceLayers) layerNorm(name string, x []float64) []float64 {
	n := float64(len(x))
	mean, variance := 0.0, 0.0
	for _, v := range x {
		mean += v / n
	}
	for _, v := range x {
		variance += (v - mean) * (v - mean) / n
	}
	y := make([]float64, len(x))
	for i, v := range x {
		y[i] = (v-mean)/math.Sqrt(variance+1e-5)*r.p[name+".weight"][i] + r.p[name+".bias"][i]
	}
	return y
}

func gelu(x []float64) []float64 {
	y := make([]float64, len(x))
	for i, v := range x {
		y[i] = v / 2 * (1 + math.Erf(v/math.Sqrt2))
	}
	return y
}

// drop applies dropout to a row of a matrix of the shard.
func (r *referenceLayers) drop(place, row int, x []float64) []float64 {
	key := counter.Key(r.seed, counter.Dropout, uint64(r.step), uint64(r.shard), uint64(place))
	y := make([]float64, len(x))
	for i := range x {
		if float64(counter.At(key, uint64(row*len(x)+i))>>40) >= float64(r.dropout)*(1<<24) {
			y[i] = x[i] / (1 - float64(r.dropout))
		}
	}
	return y
}

// block is layer l of a transformer, for the tokens of one sequence. The first token is in the
// given row of the shard.
func (r *referenceLayers) block(prefix string, l, row int, x [][]float64) [][]float64 {
	name, h := fmt.Sprintf("%sblocks.%d.", prefix, l), len(x[0])
	d := h / r.heads
	var qkv [][]float64
	for _, token := range x {
		qkv = append(qkv, r.linear(name+"attention.qkv", r.layerNorm(name+"norm1", token)))
	}
	out := make([][]float64, len(x))
	for i := range x {
		seen := qkv
		if r.causal {
			seen = qkv[:i+1]
		}
		heads := make([]float64, h)
		for k := range r.heads {
			part := func(token []float64, which int) []float64 { return token[which*h+k*d:][:d] }
			sum := 0.0
			for _, token := range seen {
				w := math.Exp(dot(part(qkv[i], 0), part(token, 1)) / math.Sqrt(float64(d)))
				sum += w
				for c, v := range part(token, 2) {
					heads[k*d+c] += w * v
				}
			}
			for c := range d {
				heads[k*d+c] /= sum
			}
		}
		y := plus(x[i], r.drop(3*l+1, row+i, r.linear(name+"attention.output", heads)))
		hidden := r.drop(3*l+2, row+i, gelu(r.linear(name+"ffn.up", r.layerNorm(name+"norm2", y))))
		out[i] = plus(y, r.drop(3*l+3, row+i, r.linear(name+"ffn.down", hidden)))
	}
	return out
}

// slope returns the derivative of the loss along a direction in a tensor.
func (r *referenceLayers) slope(loss func() float64, tensor string, direction []float64) float64 {
	eps := 1e-5 / math.Sqrt(dot(direction, direction))
	x, old := r.p[tensor], slices.Clone(r.p[tensor])
	at := func(step float64) float64 {
		for i := range x {
			x[i] = old[i] + step*direction[i]
		}
		return loss()
	}
	slope := (at(eps) - at(-eps)) / (2 * eps)
	copy(x, old)
	return slope
}

func plus(a, b []float64) []float64 {
	y := slices.Clone(a)
	for i := range y {
		y[i] += b[i]
	}
	return y
}

// scaled returns a row of length 1, times the root of its length.
func scaled(x []float32) []float64 {
	y := make([]float64, len(x))
	for i := range x {
		y[i] = float64(x[i]) * math.Sqrt(float64(len(x)))
	}
	return y
}

func rowOf(table []float64, width int, row int32) []float64 { return table[int(row)*width:][:width] }

func times(a, b []float64) []float64 {
	y := slices.Clone(a)
	for i := range y {
		y[i] *= b[i]
	}
	return y
}
