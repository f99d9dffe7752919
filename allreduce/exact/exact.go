// Package exact defines exact sums: gradients in fixed point, the trailer of a step, the order of
// additions in the global norm, and the digest of a state. Devices and the ring use it.
package exact

import (
	"math"
	"math/bits"
)

// FractionBits is the scale of the codec exact64: a gradient x is sent as round(x * 2^48). A
// float32 has 24 bits of mantissa, so values of at least 2^-24 in magnitude convert without error,
// and smaller ones with an error of at most 2^-49.
const FractionBits = 48

// MaxShards is the largest number of shards for which Limit is not 0.
const MaxShards = 1 << (63 - FractionBits)

// Limit returns the magnitude that a shard's values must not reach. Then the sum over all shards is
// below 2^63 in any order. It is 0, so that no value converts, if shards is not within
// 1..MaxShards.
func Limit(shards int) float32 {
	if shards < 1 || shards > MaxShards {
		return 0
	}
	return float32(uint64(1) << (63 - FractionBits - bits.Len(uint(shards-1))))
}

// ToFixed adds round-to-nearest-even(x[i] * 2^FractionBits) to acc[i]. It counts the values that it
// does not add: NaN, and magnitudes of limit or more. sum is the sum of the added integers, mod
// 2^64. Devices must give the same results. The slices have the same length.
func ToFixed(acc []int64, x []float32, limit float32) (nan, over, sum int64) {
	acc = acc[:len(x)]
	for i, v := range x {
		switch {
		case v != v:
			nan++
		case v >= limit || v <= -limit:
			over++
		default:
			// Exact in float64: 24 bits of mantissa times a power of two.
			k := int64(math.RoundToEven(float64(v) * (1 << FractionBits)))
			acc[i] += k
			sum += k
		}
	}
	return nan, over, sum
}

// FromFixed sets x[i] = float32(float64(acc[i]) / 2^FractionBits / divisor). The slices have the
// same length.
func FromFixed(x []float32, acc []int64, divisor float64) {
	x = x[:len(acc)]
	for i, v := range acc {
		x[i] = float32(float64(v) / (1 << FractionBits) / divisor)
	}
}
