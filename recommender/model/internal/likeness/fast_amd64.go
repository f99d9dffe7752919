package likeness

// #cgo CFLAGS: -std=c23 -O3 -Wall -Wextra
// #cgo CFLAGS: -fstack-protector-strong -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2
// #include "fast.h"
import "C"

import (
	"slices"
	"unsafe"

	"golang.org/x/sys/cpu"
)

// normaliseFast is normalisePlainly with AVX2. It returns false if it has done nothing.
func (l *Items) normaliseFast() bool {
	if !cpu.X86.HasAVX2 || len(l.unit) == 0 {
		return false
	}
	C.likeness_normalise((*C.float)(&l.unit[0]), C.int64_t(len(l.interest)), C.int64_t(l.dim))
	return true
}

// countFast is CountMatches with vectors. It returns false if it has done nothing. That includes
// rows outside of the list, which the C code must not read.
func (l *Items) countFast(out []float32, stride int, candidates, past []int32, weights [][Weights]float32) bool {
	if !cpu.X86.HasAVX2 || len(l.unit) == 0 || !l.hasRows(candidates) || !l.hasRows(past) {
		return false
	}
	_ = out[(len(candidates)-1)*stride+Counts-1]
	_ = weights[len(past)-1]
	isWide := C.int(0)
	if cpu.X86.HasAVX512F && cpu.X86.HasAVX512DQ && !l.isNarrow {
		isWide = 1
	}
	// The scratch begins at a cache line, which one more vector leaves room for.
	l.scratch = slices.Grow(l.scratch[:0], (l.dim+1)*C.LIKENESS_MOST_LANES)[:(l.dim+1)*C.LIKENESS_MOST_LANES]
	scratch := l.scratch[-uintptr(unsafe.Pointer(&l.scratch[0]))%64/4:]
	C.likeness_count(isWide, (*C.float)(&out[0]), C.int64_t(stride),
		(*C.float)(&l.unit[0]), (*C.int32_t)(&l.interest[0]), C.int64_t(l.dim),
		(*C.int32_t)(&candidates[0]), C.int64_t(len(candidates)),
		(*C.int32_t)(&past[0]), (*C.float)(&weights[0][0]), C.int64_t(len(past)),
		(*C.float)(&centres[0]), (*C.float)(&widths[0]), (*C.float)(&scratch[0]))
	return true
}

// hasRows tells whether there are any rows, and all are in the list.
func (l *Items) hasRows(rows []int32) bool {
	return len(rows) > 0 && slices.Min(rows) >= 0 && int(slices.Max(rows)) < len(l.interest)
}
