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
