//go:build !lean

package cpu

// #cgo CFLAGS: -fopenmp
// #cgo LDFLAGS: -ldnnl -lgomp
// #include "kernels.h"
import "C"

import (
	"fmt"
	"runtime"
)

// productClass names the instruction set and the library version, which decide the bits of matrix
// products.
func productClass() string {
	var major, minor, patch C.int
	C.cpu_dnnl_version(&major, &minor, &patch)
	return fmt.Sprintf("%s/onednn-%d.%d.%d", effectiveISA(), major, minor, patch)
}

func effectiveISA() string {
	set := uint(C.cpu_effective_isa())
	if runtime.GOARCH == "arm64" {
		return nameArmISA(set)
	}
	return nameISA(set)
}

// nameArmISA is nameISA for arm64, where oneDNN gives its numbers other meanings. Its header does
// not list them, and its versions number the widths of SVE differently.
func nameArmISA(set uint) string {
	const neon = 1
	if set == neon {
		return "neon"
	}
	return fmt.Sprintf("arm-%x", set)
}

// nameISA names an instruction set by oneDNN's number. A set that isaNames lacks is named by its
// number, because each set may give other bits.
func nameISA(set uint) string {
	if i := rankISA(set); i >= 0 && isaBits(i) == set {
		return isaNames[i]
	}
	return fmt.Sprintf("isa-%x", set)
}

// rankISA returns the index of the strongest set of isaNames that a set contains, or -1.
func rankISA(set uint) int {
	i := len(isaNames) - 1
	for i >= 0 && set&isaBits(i) != isaBits(i) {
		i--
	}
	return i
}

func isaBits(i int) uint { return uint(C.cpu_isa_bits(C.int(i))) }

// isWithin reports whether a set is at most as strong as set number limit of isaNames.
func isWithin(set uint, limit int) bool {
	i := rankISA(set)
	return i < limit || i == limit && set == isaBits(i)
}

// capProducts limits oneDNN to an instruction set.
func capProducts(isa int) error {
	if C.cpu_cap_isa(C.int(isa)) != 0 {
		return nil
	}
	// The limit cannot be changed any more. That is no error if oneDNN already uses at most this
	// set.
	if set := uint(C.cpu_effective_isa()); !isWithin(set, isa) {
		return fmt.Errorf("isa is %q, but this process already computes with %s: choose it before anything is computed", isaNames[isa], nameISA(set))
	}
	return nil
}
