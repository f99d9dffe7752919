//go:build !amd64

package vectoradd

// addBlocks returns 0, so that addElements adds all elements in its loop.
func addBlocks[T Number](_, _ []T) int { return 0 }

func sumBlocks[T Number](_ []T, _ [][]T, _ int) int { return 0 }
