//go:build !amd64

package fused

// ToFixed does nothing on this architecture.
func ToFixed([]int64, []float32, float32, bool) (done int, total int64) { return 0, 0 }

// ToBlocks does nothing on this architecture.
func ToBlocks([]int32, []float32, []int8, []int8, int, bool) (done int, total int64) { return 0, 0 }

// FromFixed does nothing on this architecture.
func FromFixed([]float32, []int64, float64) (total int64, squares float64, ok bool) {
	return 0, 0, false
}

// FromBlocks does nothing on this architecture.
func FromBlocks([]float32, []int32, []int8, int, float64) (total int64, squares float64, ok bool) {
	return 0, 0, false
}
