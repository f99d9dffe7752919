package pack24

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"
)

var implementations = map[string]struct {
	pack   func(packed, words []byte) bool
	unpack func(words, packed []byte)
}{"vector": {Pack, Unpack}, "portable": {packPortably, unpackPortably}}

// drawWords returns n words that fit, with many at the limits, and their 3 low bytes.
func drawWords(n int) (words, packed []byte) {
	random := rand.New(rand.NewPCG(24, uint64(n)))
	for i := range n {
		w := min(max(random.Int32N(5<<22)-5<<21, -1<<23), 1<<23-1)
		words = binary.LittleEndian.AppendUint32(words, uint32(w))
		packed = append(packed, words[4*i:4*i+3]...)
	}
	return words, packed
}

// TestRoundTrip also checks that the bytes after each result stay unchanged.
func TestRoundTrip(t *testing.T) {
	guard := bytes.Repeat([]byte{0xA5}, 64)
	for name, code := range implementations {
		for n := range 200 {
			words, want := drawWords(n)
			packed, again := append(make([]byte, 3*n), guard...), append(make([]byte, 4*n), guard...)
			if fit := code.pack(packed[:Size(4*n)], words); !fit || !bytes.Equal(packed, append(want, guard...)) {
				t.Fatalf("%s: packed %x as %x (fit: %t)", name, words, packed, fit)
			}
			if code.unpack(again[:4*n], want); !bytes.Equal(again, append(words, guard...)) {
				t.Fatalf("%s: unpacked %x as %x", name, want, again)
			}
		}
	}
}

func TestEveryFlipOfAnOmittedBitIsReported(t *testing.T) {
	words, packed := drawWords(70)
	for name, code := range implementations {
		for bit := range 8 * len(words) {
			words[bit/8] ^= 1 << (bit % 8)
			if fit := code.pack(packed, words); fit != (bit%32 < 23) {
				t.Errorf("%s: word %d fits with bit %d flipped: %t", name, bit/32, bit%32, fit)
			}
			words[bit/8] ^= 1 << (bit % 8)
		}
	}
}

func BenchmarkRoundTrip(b *testing.B) {
	words, packed := drawWords(128 << 10)
	for name, code := range implementations {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(words)))
			for b.Loop() {
				code.pack(packed, words)
				code.unpack(words, packed)
			}
		})
	}
}
