package cpu

// #include "kernels.h"
import "C"

import (
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// RaiseExponents implements exact.RaiseExponents.
func (l *lane) RaiseExponents(exponents device.I8, x device.F32) {
	o := l.beginOp("RaiseExponents")
	device.CheckVec(o.Check, "x", x, x.N)
	device.CheckVec(o.Check, "exponents", exponents, exact.Blocks(x.N))
	if o.OK() {
		C.cpu_raise_exponents(l.c, addrOf(exponents), addrOf(x), C.int64_t(x.N))
	}
}

// ToBlocks16 converts x and adds it to acc. bad has three elements.
func (l *lane) ToBlocks16(acc device.I16, x device.F32, exponents device.I8, fraction int, bad device.I64) {
	o := l.beginOp("ToBlocks16")
	device.CheckBlocks(o.Check, acc, x, exponents, fraction, 15)
	device.CheckRoom(o.Check, "bad", bad, 3)
	if o.OK() {
		C.cpu_to_blocks16(l.c, addrOf(acc), addrOf(x), C.int64_t(x.N), addrOf(exponents), C.int(fraction), addrOf(bad))
	}
}

// ToBlocks32 converts x and adds it to acc. bad has three elements.
func (l *lane) ToBlocks32(acc device.I32, x device.F32, exponents device.I8, fraction int, bad device.I64) {
	o := l.beginOp("ToBlocks32")
	device.CheckBlocks(o.Check, acc, x, exponents, fraction, 31)
	device.CheckRoom(o.Check, "bad", bad, 3)
	if o.OK() {
		C.cpu_to_blocks32(l.c, addrOf(acc), addrOf(x), C.int64_t(x.N), addrOf(exponents), C.int(fraction), addrOf(bad))
	}
}

// FromBlocks16 converts acc to floats.
func (l *lane) FromBlocks16(x device.F32, acc device.I16, exponents device.I8, fraction int, divisor float64) {
	o := l.beginOp("FromBlocks16")
	device.CheckBlocks(o.Check, acc, x, exponents, fraction, 15)
	if o.OK() {
		C.cpu_from_blocks16(l.c, addrOf(x), addrOf(acc), C.int64_t(x.N), addrOf(exponents), C.int(fraction), C.double(divisor))
	}
}

// FromBlocks32 converts acc to floats.
func (l *lane) FromBlocks32(x device.F32, acc device.I32, exponents device.I8, fraction int, divisor float64) {
	o := l.beginOp("FromBlocks32")
	device.CheckBlocks(o.Check, acc, x, exponents, fraction, 31)
	if o.OK() {
		C.cpu_from_blocks32(l.c, addrOf(x), addrOf(acc), C.int64_t(x.N), addrOf(exponents), C.int(fraction), C.double(divisor))
	}
}
