//go:build !amd64

package exact

// sumBlocks sums nothing, so SumInt64 sums all elements in its loop.
func sumBlocks[W Word | int64](_ []W) (sum int64, done int) { return 0, 0 }
