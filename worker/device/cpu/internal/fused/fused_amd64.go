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
