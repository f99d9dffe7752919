package exact

import (
	"math"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/counter"
)

const golden = 0x9E3779B97F4A7C15

// WordHash returns the contribution to a state's digest of the 32-bit word with index i, in
// canonical order. The digest is the sum of all contributions mod 2^64, so parts can be hashed
// anywhere and in any order.
//
// The word is multiplied by an odd number that depends on i, from the square of a Weyl sequence
// (Widynski, "Middle Square Weyl Sequence RNG"). So a change of one word always changes the sum.
// The hash needs two multiplications of 32 bits, which vector units have, because states are hashed
// at every step.
func WordHash(word uint32, i uint64) uint64 {
	x := (i + 1) * golden
	k := uint64(uint32(x)) * (x >> 32)
	return uint64(word^uint32(k)) * (k>>32 | 1)
}

// HashFloats returns the sum of WordHash over the bits of x, whose first element has index first.
func HashFloats(x []float32, first uint64) uint64 {
	var sum uint64
	for i, v := range x {
		sum += WordHash(math.Float32bits(v), first+uint64(i))
	}
	return sum
}

// HashWords returns the sum of WordHash over x, whose first element has index first.
func HashWords(x []uint32, first uint64) uint64 {
	var sum uint64
	for i, v := range x {
		sum += WordHash(v, first+uint64(i))
	}
	return sum
}

// HashExponents is HashWords for ExponentWords(e).
func HashExponents(e []int8, first uint64) uint64 {
	var sum uint64
	for i, v := range e {
		sum += WordHash(uint32(int32(v)), first+uint64(i))
	}
	return sum
}

// FinishDigest returns the digest of a state, from the sum of its words' hashes, its step and its
// job's digest.
func FinishDigest(sum uint64, step ringleader.Step, job ringleader.Digest) ringleader.Digest {
	h := counter.Mix(sum + golden)
	h = counter.Mix(h ^ (uint64(step) + golden))
	return ringleader.Digest(counter.Mix(h ^ (uint64(job) + golden)))
}
