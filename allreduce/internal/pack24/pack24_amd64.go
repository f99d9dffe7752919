package pack24

import "golang.org/x/sys/cpu"

const (
	blockWords = 16 // in one iteration of the assembly loops
	overhang   = 4  // bytes after the last packed block that the loops also access
)

//go:noescape
func packAVX2(packed, words *byte, blocks int) (fit bool)

//go:noescape
func unpackAVX2(words, packed *byte, blocks int)

// countBlocks returns how many blocks the assembly loops can process within both slices.
func countBlocks(packed, words []byte) int {
	if !cpu.X86.HasAVX2 {
		return 0
	}
	return min(max(0, len(packed)-overhang)/3, len(words)/4) / blockWords
}

// packBlocks packs the first words, and returns their number.
func packBlocks(packed, words []byte) (done int, fit bool) {
	blocks := countBlocks(packed, words)
	return blocks * blockWords, blocks == 0 || packAVX2(&packed[0], &words[0], blocks)
}

// unpackBlocks unpacks the first words, and returns their number.
func unpackBlocks(words, packed []byte) (done int) {
	blocks := countBlocks(packed, words)
	if blocks > 0 {
		unpackAVX2(&words[0], &packed[0], blocks)
	}
	return blocks * blockWords
}
