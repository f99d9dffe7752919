package scoring

import (
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/recommender/scoring/internal/elementwise"
)

// The learned score takes tens of millions of logarithms and powers. These versions use a table and
// a short series, and are accurate to about 1e-13. Unlike math.Exp, they have the same bits on
// processors with and without FMA.

const (
	tableBits    = 8
	tableSize    = 1 << tableBits
	mantissaBits = 52
	exponentBias = 1023
)

// The rows of both tables belong to the fractions f = i / tableSize. powerTable has 2^f.
var powerTable, logTable = func() (powers [tableSize]float64, logs *elementwise.Table) {
	logs = new(elementwise.Table)
	for i := range powers {
		f := float64(i) / tableSize
		powers[i], logs[i].Log, logs[i].Inverse = math.Exp2(f), math.Log1p(f), 1/(1+f)
	}
	return powers, logs
}()

func exp2(x float64) float64 {
	if !(math.Abs(x) < 1000) { // also NaN
		return math.Exp2(x)
	}
	steps := int64(x * tableSize)
	r := (x - float64(steps)/tableSize) * math.Ln2
	whole := math.Float64frombits(uint64(steps>>tableBits+exponentBias) << mantissaBits)
	return whole * powerTable[steps&(tableSize-1)] * (1 + r*(1+r*(1./2+r*(1./6+r*(1./24)))))
}

func exp(x float64) float64 { return exp2(x * math.Log2E) }

// log1p returns log(1 + x) for a finite x that is not clearly below 0.
func log1p(x float64) float64 {
	r := x
	tabled := 0.0
	if x >= 1./tableSize {
		bits := math.Float64bits(1 + x)
		row := &logTable[bits>>(mantissaBits-tableBits)&(tableSize-1)]
		mantissa := math.Float64frombits(bits&(1<<mantissaBits-1) | exponentBias<<mantissaBits)
		r = mantissa*row.Inverse - 1
		tabled = float64(int(bits>>mantissaBits)-exponentBias)*math.Ln2 + row.Log
	}
	return tabled + r*(1-r*(1./2-r*(1./3-r*(1./4-r*(1./5)))))
}

func asinh(x float64) float64 {
	return math.Copysign(log1p(math.Abs(x)+x*x/(1+math.Sqrt(1+x*x))), x)
}

// appendManyLogs is appendLogs for a list that is long enough to pay for a call of C.
func appendManyLogs(to []float32, values []float64) []float32 {
	to = slices.Grow(to, len(values))
	done := logTable.Log1p(to[len(to):][:len(values)], values)
	return appendLogs(to[:len(to)+done], values[done:]...)
}

// appendAsinhs appends asinh(factor*x/divisor) of each value. The results may replace the values.
func appendAsinhs(to, values []float32, factor, divisor float64) []float32 {
	to = slices.Grow(to, len(values))
	done := logTable.Asinh(to[len(to):][:len(values)], values, factor, divisor)
	to = to[:len(to)+done]
	for _, x := range values[done:] {
		to = append(to, float32(asinh(factor*float64(x)/divisor)))
	}
	return to
}

func logSumExp(values []float64) float64 {
	top := slices.Max(values)
	sum := 0.0
	for _, x := range values {
		sum += exp(x - top)
	}
	return top + math.Log(sum)
}
