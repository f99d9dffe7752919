package exact

import "math"

// Means holds weighted sums of float32 values of a wide range, in two words for each value: the
// whole part, and the rest in units of 2^-48. Words are added as integers, so the order of the
// additions changes no bit. A sum has room for MaxShards/2 terms.
type Means []int64

// MeanLimit is the magnitude that the product of a value and its weight must not reach.
const MeanLimit = 1 << FractionBits

// NewMeans returns n empty sums.
func NewMeans(n int) Means { return make(Means, 2*n) }

// Add adds weight*x to sum i, with an error of at most 2^-49 for weights below 2^29. It adds
// nothing and returns false if the product is NaN or reaches MeanLimit.
func (m Means) Add(i int, x float32, weight int) bool {
	product := float64(float64(x) * float64(weight))
	if !(math.Abs(product) < MeanLimit) {
		return false
	}
	whole, rest := math.Modf(product)
	m[2*i] += int64(whole)
	m[2*i+1] += int64(math.RoundToEven(rest * (1 << FractionBits)))
	return true
}

// Mean returns sum i divided by the sum of its weights.
func (m Means) Mean(i int, weights int64) float32 {
	rest := float64(float64(m[2*i+1]) / (1 << FractionBits))
	return float32((float64(m[2*i]) + rest) / float64(weights))
}
