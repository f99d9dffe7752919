package exact

import (
	"math"
	"math/bits"
)

// The codecs exact32 and exact16 use a common exponent e for the elements of a block. An element x
// is sent as round(x * 2^(fraction-e)), in a word of 32 or 16 bits. Blocks have fixed offsets in
// the flat vector, so they do not depend on buckets and members. exact24 is exact32 with 8 fewer
// fraction bits: its words are int32 in memory, and all their sums fit into 24 bits.
//
// Exponents come from the step before. If an element is too large for its exponent, it does not
// convert, and all members are told. Converted elements can be summed over all shards in any order.

// BlockElements is the size of a block.
const BlockElements = 256

// Limits of a block's exponent, which is stored in a byte. 2^(fraction-e) is always a float32.
const (
	MinExponent = -96
	MaxExponent = 96
)

// Word is the type of an element in a message.
type Word interface{ int16 | int32 }

// Blocks returns the number of blocks of n elements.
func Blocks(n int) int { return (n + BlockElements - 1) / BlockElements }

// Fraction returns the number of bits of a shard's element, without the sign, in words of the given
// size, so that the sum over all shards fits. It is 0 if there are too many shards, or none. Then
// an element becomes 0 or does not convert.
func Fraction(wordBits, shards int) int {
	if shards < 1 {
		return 0
	}
	return max(0, wordBits-1-bits.Len(uint(shards-1)))
}

// BlockError returns the largest rounding error of one shard's element.
func BlockError(exponent int8, fraction int) float64 {
	return math.Ldexp(1, int(exponent)-fraction-1)
}

// RaiseExponents raises e[b], for each block b of x, to the smallest exponent whose power of two is
// larger than all magnitudes of the block. For infinities, NaN and too large values, this is
// MaxExponent.
func RaiseExponents(e []int8, x []float32) {
	for b := range Blocks(len(x)) {
		// the bits of magnitudes have the order of the magnitudes, and NaN is larger
		largest := uint32(0)
		for _, v := range x[b*BlockElements : min(len(x), (b+1)*BlockElements)] {
			largest = max(largest, math.Float32bits(v)&^(1<<31))
		}
		e[b] = max(e[b], int8(min(max(int(largest>>23)-126, MinExponent), MaxExponent)))
	}
}

// ToBlocks adds round-to-nearest-even(x[i] * 2^(fraction-e)) to acc[i], where e is the exponent of
// the block. It counts the values that it does not add: NaN, and values that would be 2^fraction or
// more in magnitude. sum is the sum of the added integers. Devices must give the same results. x
// begins with a block.
func ToBlocks[W Word](acc []W, x []float32, e []int8, fraction int) (nan, over, sum int64) {
	acc = acc[:len(x)]
	limit := math.Ldexp(1, fraction) - 0.5
	for i, v := range x {
		y := math.Ldexp(float64(v), fraction-int(e[i/BlockElements])) // exact
		switch {
		case y != y:
			nan++
		case y >= limit || y <= -limit:
			over++
		default:
			k := math.RoundToEven(y)
			acc[i] += W(k)
			sum += int64(k)
		}
	}
	return nan, over, sum
}

// FromBlocks sets x[i] = float32(float64(acc[i]) * (2^(e-fraction) / divisor)), with one division
// for each block.
func FromBlocks[W Word](x []float32, acc []W, e []int8, fraction int, divisor float64) {
	x = x[:len(acc)]
	for i, v := range acc {
		x[i] = float32(float64(v) * (math.Ldexp(1, int(e[i/BlockElements])-fraction) / divisor))
	}
}
