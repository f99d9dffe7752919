package elementwise

// #cgo CFLAGS: -std=c23 -O3 -Wall -Wextra
// #cgo CFLAGS: -fstack-protector-strong -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2
// #include "elementwise.h"
import "C"

import "golang.org/x/sys/cpu"

// countWhole returns how many of n elements the kernels compute.
func countWhole(n int) int {
	if !cpu.X86.HasAVX2 {
		return 0
	}
	return n / 4 * 4
}

// Activate replaces each x with the activation of a perceptron, and writes its slope.
func Activate(x, slopes []float64) int {
	n := countWhole(len(x))
	if n > 0 {
		C.elementwise_activate((*C.double)(&x[0]), (*C.double)(&slopes[:n][0]), C.int64_t(n))
	}
	return n
}

// Log1p writes log(1 + x).
func (t *Table) Log1p(to []float32, x []float64) int {
	n := countWhole(len(x))
	if n > 0 {
		C.elementwise_log1p((*C.float)(&to[:n][0]), (*C.double)(&x[0]), C.int64_t(n), (*C.double)(&t[0].Log))
	}
	return n
}

// Asinh writes asinh(factor*x/divisor).
func (t *Table) Asinh(to, x []float32, factor, divisor float64) int {
	n := countWhole(len(x))
	if n > 0 {
		C.elementwise_asinh((*C.float)(&to[:n][0]), (*C.float)(&x[0]), C.int64_t(n), C.double(factor), C.double(divisor), (*C.double)(&t[0].Log))
	}
	return n
}
