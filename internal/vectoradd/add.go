// Package vectoradd adds vectors in host memory as fast as the memory delivers them.
package vectoradd

import "unsafe"

// Number lists the element types.
type Number interface {
	int64 | int32 | int16 | int8 | float32
}

func sizeOf[T Number]() int { var z T; return int(unsafe.Sizeof(z)) }

// Add adds src to the beginning of dst, element by element. Integers wrap around.
func Add[T Number](dst, src []T) {
	dst = dst[:len(src)]
	for i := addBlocks(dst, src); i < len(src); i++ {
		dst[i] += src[i]
	}
}

// Sum sets dst to the sum of the vectors' elements from the index first on. It reads each vector
// once, and does not read dst. There is at least one vector.
func Sum[T Number](dst []T, vectors [][]T, first int) {
	for _, v := range vectors {
		_ = v[first : first+len(dst) : len(v)]
	}
	done := sumBlocks(dst, vectors, first)
	copy(dst[done:], vectors[0][first+done:])
	for _, v := range vectors[1:] {
		Add(dst[done:], v[first+done:first+len(dst)])
	}
}
