package scoring

import (
	"math"
	"slices"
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

// elementaryRow belongs to a fraction f = i / tableSize.
type elementaryRow struct {
	power   float64 // 2^f
	log     float64 // log(1 + f)
	inverse float64 // 1 / (1 + f)
}

var elementaryTable = func() (rows [tableSize]elementaryRow) {
	for i := range rows {
		f := float64(i) / tableSize
		rows[i] = elementaryRow{math.Exp2(f), math.Log1p(f), 1 / (1 + f)}
	}
	return rows
}()

func exp2(x float64) float64 {
	if !(math.Abs(x) < 1000) { // also NaN
		return math.Exp2(x)
	}
	steps := int64(x * tableSize)
	r := (x - float64(steps)/tableSize) * math.Ln2
	whole := math.Float64frombits(uint64(steps>>tableBits+exponentBias) << mantissaBits)
	return whole * elementaryTable[steps&(tableSize-1)].power * (1 + r*(1+r*(1./2+r*(1./6+r*(1./24)))))
}

func exp(x float64) float64 { return exp2(x * math.Log2E) }

// log1p returns log(1 + x) for a finite x that is not clearly below 0.
func log1p(x float64) float64 {
	r := x
	tabled := 0.0
	if x >= 1./tableSize {
		bits := math.Float64bits(1 + x)
		row := &elementaryTable[bits>>(mantissaBits-tableBits)&(tableSize-1)]
		mantissa := math.Float64frombits(bits&(1<<mantissaBits-1) | exponentBias<<mantissaBits)
		r = mantissa*row.inverse - 1
		tabled = float64(int(bits>>mantissaBits)-exponentBias)*math.Ln2 + row.log
	}
	return tabled + r*(1-r*(1./2-r*(1./3-r*(1./4-r*(1./5)))))
}

func asinh(x float64) float64 {
	return math.Copysign(log1p(math.Abs(x)+x*x/(1+math.Sqrt(1+x*x))), x)
}

func logSumExp(values []float64) float64 {
	top := slices.Max(values)
	sum := 0.0
	for _, x := range values {
		sum += exp(x - top)
	}
	return top + math.Log(sum)
}
