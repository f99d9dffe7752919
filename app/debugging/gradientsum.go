package debugging

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/worker/engine"
)

// gradientSum adds up the gradients of a step's shards as floats. The engine's sum of integers
// cannot hold the NaN or the huge value that has ended a job.
type gradientSum struct {
	values map[tensorRow][]float32
	order  []tensorRow // of the keys, so that no result depends on the order of the map
	count  int
}

// tensorRow is a row of a sparse table, or a whole dense tensor.
type tensorRow struct {
	tensor string
	row    uint64
}

// addShard adds the gradient of a shard, and returns its norm.
func (g *gradientSum) addShard(e engine.ExaminedShard) (norm float64, _ error) {
	g.count += e.Count
	squares, err := g.addTables(e.Rows)
	if err != nil {
		return 0, fmt.Errorf("read the sparse gradients of shard %d: %w", e.Shard, err)
	}
	for _, t := range e.Tensors {
		if !t.Statistic {
			squares += g.addValues(tensorRow{t.Name, math.MaxUint64}, e.Gradient[t.Offset:t.Offset+t.Len()])
		}
	}
	return math.Sqrt(squares), nil
}

// addTables adds the rows that torch/rows.py has packed, and returns the sum of their squares.
func (g *gradientSum) addTables(packed string) (squares float64, _ error) {
	if packed == "" {
		return 0, nil
	}
	file, err := checkpoints.UnpackOwnState(strings.NewReader(packed), int64(len(packed)))
	if err != nil {
		return 0, err
	}
	indices := map[string][]byte{}
	for _, t := range file.Model { // all indices come before the values
		kind, table, _ := strings.Cut(t.Name, "/")
		if kind == "indices" {
			indices[table] = t.Data
			continue
		}
		if t.Type != safetensors.F32 {
			return 0, fmt.Errorf("%s has the type %s; want float32", table, t.Type)
		}
		values := make([]float32, len(t.Data)/4)
		copy(littleendian.Bytes(values), t.Data)
		rows := len(indices[table]) / 8
		for i := range rows {
			width := len(values) / rows
			row := binary.LittleEndian.Uint64(indices[table][8*i:])
			squares += g.addValues(tensorRow{table, row}, values[i*width:(i+1)*width])
		}
	}
	return squares, nil
}

// addValues adds to a row, and returns the sum of the squares of what it has added.
func (g *gradientSum) addValues(key tensorRow, values []float32) float64 {
	if g.values == nil {
		g.values = map[tensorRow][]float32{}
	}
	sum, found := g.values[key]
	if !found {
		sum = make([]float32, len(values))
		g.values[key] = sum
		g.order = append(g.order, key)
	}
	for i, v := range values {
		sum[i] += v
	}
	return sumSquares(values)
}

func sumSquares(values []float32) (sum float64) {
	for _, v := range values {
		sum += float64(float64(v) * float64(v))
	}
	return sum
}

// rankTensors returns the norm of each tensor's mean gradient, the largest first.
func (g *gradientSum) rankTensors() []Tensor {
	squares := map[string]float64{}
	for _, key := range g.order {
		squares[key.tensor] += sumSquares(g.values[key])
	}
	tensors := []Tensor{}
	for name, sum := range squares {
		tensors = append(tensors, Tensor{Name: name, GradientNorm: meanOf(math.Sqrt(sum), max(g.count, 1))})
	}
	slices.SortFunc(tensors, func(a, b Tensor) int {
		return cmp.Or(cmp.Compare(b.GradientNorm.severity(), a.GradientNorm.severity()), cmp.Compare(a.Name, b.Name))
	})
	return tensors
}
