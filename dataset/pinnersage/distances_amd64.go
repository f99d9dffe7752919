package pinnersage

import "golang.org/x/sys/cpu"

// blockItems is the number of items to which measureBlock computes the distances at once.
const blockItems = 32

// measureBlock writes the squared distance of an item to each item of a block, which has a row of
// blockItems numbers for each of the item's elements.
//
//go:noescape
func measureBlock(squares *[blockItems]float32, item, block []float32)

// squaredDistances is measurePlainly, with the same bits. With AVX2, the sums of many pairs run
// side by side.
func squaredDistances(items [][]float32) []float64 {
	n := len(items)
	if !cpu.X86.HasAVX2 || n < 4 {
		return measurePlainly(items)
	}
	dim := len(items[0])
	squares, block := make([]float64, n*n), make([]float32, dim*blockItems)
	var sums [blockItems]float32
	for first := 0; first < n; first += blockItems {
		size := min(blockItems, n-first)
		for k, item := range items[first:][:size] {
			for j, x := range item {
				block[j*blockItems+k] = x
			}
		}
		for i := first + 1; i < n; i++ {
			measureBlock(&sums, items[i][:dim], block)
			for k, d := range sums[:min(size, i-first)] {
				squares[i*n+first+k], squares[(first+k)*n+i] = float64(d), float64(d)
			}
		}
	}
	return squares
}
