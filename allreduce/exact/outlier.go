package exact

import "math"

// SplitOutlier converts an element that is too large for the exponent of its block: x is
// (carry*2^fraction + word) * 2^(e-fraction), rounded to nearest even. The sums of words and of
// carries over all shards fit into words like those of ToBlocks. ok is false for NaN and for
// magnitudes of 2^(e+fraction-1) or more.
func SplitOutlier(x float32, e int8, fraction int) (carry int32, word int64, ok bool) {
	y := math.Ldexp(float64(x), fraction-int(e)) // exact
	if !(math.Abs(y) < math.Ldexp(1, 2*fraction-1)) {
		return 0, 0, false
	}
	k := int64(math.RoundToEven(y))
	c := (k + 1<<fraction>>1) >> fraction
	return int32(c), k - c<<fraction, true
}

// JoinOutlier returns what FromBlocks would return for the sum of outliers.
func JoinOutlier(carry int32, word int64, e int8, fraction int, divisor float64) float32 {
	return float32(float64(int64(carry)<<fraction+word) * (math.Ldexp(1, int(e)-fraction) / divisor))
}

// ExpectExponents gives the blocks that had no gradient yet an exponent: from the largest gradient
// of all blocks, and a third of fraction lower: there is room for smaller and for larger gradients.
func ExpectExponents(next, seen []int8, fraction int) {
	if !hasExponent(next, MinExponent+1) {
		return
	}
	largest := int8(MinExponent)
	for _, e := range seen {
		largest = max(largest, e)
	}
	for b, e := range next {
		if e == MinExponent+1 && seen[b] == MinExponent {
			next[b] = max(MinExponent+1, largest-int8(fraction/3))
		}
	}
}
