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
