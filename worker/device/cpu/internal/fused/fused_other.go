//go:build !amd64

package fused

// FromFixed does nothing on this architecture.
func FromFixed([]float32, []int64, float64) (total int64, squares float64, ok bool) {
	return 0, 0, false
}

// FromBlocks does nothing on this architecture.
func FromBlocks([]float32, []int32, []int8, int, float64) (total int64, squares float64, ok bool) {
	return 0, 0, false
}
