// Package pack24 stores little-endian int32 words that fit into 24 bits in 3 bytes each.
package pack24

import "encoding/binary"

// Size returns the packed size of the given number of bytes, which is a multiple of 4.
func Size(bytes int) int { return bytes / 4 * 3 }

// Pack writes the 3 low bytes of each word to packed, which has Size(len(words)) bytes. It reports
// whether all words fit, that is, whether Unpack would restore them.
func Pack(packed, words []byte) bool {
	done, fit := packBlocks(packed, words)
	return packPortably(packed[3*done:], words[4*done:]) && fit
}

// Unpack reverses Pack.
func Unpack(words, packed []byte) {
	done := unpackBlocks(words, packed)
	unpackPortably(words[4*done:], packed[3*done:])
}

func packPortably(packed, words []byte) bool {
	var biased uint32 // adding 2^23 maps the words that fit to 0..2^24-1
	for ; len(words) >= 4; packed, words = packed[3:], words[4:] {
		w := binary.LittleEndian.Uint32(words)
		packed[0], packed[1], packed[2] = byte(w), byte(w>>8), byte(w>>16)
		biased |= w + 1<<23
	}
	return biased < 1<<24
}

func unpackPortably(words, packed []byte) {
	for ; len(words) >= 4; packed, words = packed[3:], words[4:] {
		binary.LittleEndian.PutUint32(words, uint32(int8(packed[2]))<<16|uint32(binary.LittleEndian.Uint16(packed)))
	}
}
