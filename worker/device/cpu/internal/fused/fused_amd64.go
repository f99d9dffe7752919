package fused

// #cgo CFLAGS: -std=c23 -O3 -Wall -Wextra -fno-strict-aliasing
// #include "fused.h"
import "C"

import (
	"unsafe"

	"golang.org/x/sys/cpu"

	"github.com/ringleader-dev/ringleader/allreduce/exact"
)

// normBlock is the number of elements of a leaf of exact.SquaredNorm's tree.
const normBlock = 4096

// ToFixed is exact.ToFixed for the first done elements: whole blocks of exact.BlockElements, up to
// the first block with a value that cannot be added. With first, it takes these words of acc for 0.
func ToFixed(acc []int64, x []float32, limit float32, first bool) (done int, total int64) {
	if !canRun(acc, x) {
		return 0, 0
	}
	r := C.fused_to_fixed(pointerTo[C.int64_t](acc), pointerTo[C.float](x), C.int64_t(len(x)/exact.BlockElements),
		C.float(limit), C.bool(first))
	return int(r.blocks) * exact.BlockElements, int64(r.total)
}

// ToBlocks is like ToFixed for exact.ToBlocks with the exponents used, and exact.RaiseExponents of
// seen. Only the lower 32 bits of total count.
func ToBlocks(acc []int32, x []float32, used, seen []int8, fraction int, first bool) (done int, total int64) {
	if !canRun(acc, x) {
		return 0, 0
	}
	blocks := len(x) / exact.BlockElements
	r := C.fused_to_blocks(pointerTo[C.int32_t](acc), pointerTo[C.float](x), C.int64_t(blocks),
		pointerTo[C.int8_t](used[:blocks]), pointerTo[C.int8_t](seen[:blocks]), C.int(fraction), C.bool(first))
	return int(r.blocks) * exact.BlockElements, int64(uint32(r.total))
}

// FromFixed is exact.FromFixed, and returns exact.SumInt64 of acc and exact.SquaredNorm of x. ok is
// false unless the length is a multiple of 4,096.
func FromFixed(x []float32, acc []int64, divisor float64) (total int64, squares float64, ok bool) {
	if !canRun(acc, x) || len(x)%normBlock != 0 {
		return 0, 0, false
	}
	sums := make([]float64, len(x)/normBlock)
	total = int64(C.fused_from_fixed(pointerTo[C.float](x), pointerTo[C.int64_t](acc), C.int64_t(len(sums)),
		C.double(divisor), pointerTo[C.double](sums)))
	return total, exact.SumPairs(sums), true
}

// FromBlocks is like FromFixed for exact.FromBlocks.
func FromBlocks(x []float32, acc []int32, used []int8, fraction int, divisor float64) (total int64, squares float64, ok bool) {
	if !canRun(acc, x) || len(x)%normBlock != 0 {
		return 0, 0, false
	}
	sums := make([]float64, len(x)/normBlock)
	total = int64(C.fused_from_blocks(pointerTo[C.float](x), pointerTo[C.int32_t](acc), C.int64_t(len(sums)),
		pointerTo[C.int8_t](used[:exact.Blocks(len(x))]), C.int(fraction), C.double(divisor), pointerTo[C.double](sums)))
	return total, exact.SumPairs(sums), true
}

func canRun[W int32 | int64](acc []W, x []float32) bool {
	addresses := uintptr(unsafe.Pointer(unsafe.SliceData(acc))) | uintptr(unsafe.Pointer(unsafe.SliceData(x)))
	return cpu.X86.HasAVX2 && len(acc) == len(x) && addresses%32 == 0
}

func pointerTo[To, From any](s []From) *To { return (*To)(unsafe.Pointer(unsafe.SliceData(s))) }
