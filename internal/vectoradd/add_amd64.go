package vectoradd

import "unsafe"

// blockBytes is the number of bytes that one iteration of the assembly loop adds.
const blockBytes = 64

//go:noescape
func addBlocksFloat32(dst, src unsafe.Pointer, blocks int)

//go:noescape
func addBlocksInt64(dst, src unsafe.Pointer, blocks int)

//go:noescape
func addBlocksInt32(dst, src unsafe.Pointer, blocks int)

//go:noescape
func addBlocksInt16(dst, src unsafe.Pointer, blocks int)

// addBlocks adds the whole blocks of src to dst and returns the number of elements that it added.
func addBlocks[T Number](dst, src []T) int {
	var zero T
	blocks := len(src) * sizeOf[T]() / blockBytes
	d, s := unsafe.Pointer(unsafe.SliceData(dst)), unsafe.Pointer(unsafe.SliceData(src))
	switch any(zero).(type) {
	case float32:
		addBlocksFloat32(d, s, blocks)
	case int64:
		addBlocksInt64(d, s, blocks)
	case int32:
		addBlocksInt32(d, s, blocks)
	case int16:
		addBlocksInt16(d, s, blocks)
	default:
		return 0
	}
	return blocks * (blockBytes / sizeOf[T]())
}

//go:noescape
func sumBlocksInt64(dst, slices unsafe.Pointer, count, offset, blocks int)

//go:noescape
func sumBlocksInt32(dst, slices unsafe.Pointer, count, offset, blocks int)

//go:noescape
func sumBlocksInt16(dst, slices unsafe.Pointer, count, offset, blocks int)

// sumBlocks does the whole blocks of Sum and returns the number of their elements.
func sumBlocks[T Number](dst []T, vectors [][]T, first int) int {
	var sum func(dst, slices unsafe.Pointer, count, offset, blocks int)
	switch any(dst).(type) {
	case []int64:
		sum = sumBlocksInt64
	case []int32:
		sum = sumBlocksInt32
	case []int16:
		sum = sumBlocksInt16
	default:
		return 0
	}
	blocks := len(dst) * sizeOf[T]() / blockBytes
	sum(unsafe.Pointer(unsafe.SliceData(dst)), unsafe.Pointer(&vectors[0]), len(vectors), first*sizeOf[T](), blocks)
	return blocks * (blockBytes / sizeOf[T]())
}
