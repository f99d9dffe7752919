package cpu

// #include "kernels.h"
import "C"

import (
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// ToFixed converts x to fixed point and adds it to acc. bad has three elements.
func (l *lane) ToFixed(acc device.I64, x device.F32, limit float32, bad device.I64) {
	o := l.beginOp("ToFixed")
	device.CheckVec(o.Check, "acc", acc, x.N)
	device.CheckVec(o.Check, "x", x, x.N)
	device.CheckRoom(o.Check, "bad", bad, 3)
	if o.OK() {
		C.cpu_to_fixed(l.c, addrOf(acc), addrOf(x), C.int64_t(x.N), C.float(limit), addrOf(bad))
	}
}

// FromFixed converts acc to floats.
func (l *lane) FromFixed(x device.F32, acc device.I64, divisor float64) {
	o := l.beginOp("FromFixed")
	device.CheckVec(o.Check, "acc", acc, x.N)
	device.CheckVec(o.Check, "x", x, x.N)
	if o.OK() {
		C.cpu_from_fixed(l.c, addrOf(x), addrOf(acc), C.int64_t(x.N), C.double(divisor))
	}
}

// SumWords adds the words to sum.
func (l *lane) SumWords(sum device.I64, words uintptr, n, bytes int) {
	o := l.beginOp("SumWords")
	o.Words(sum, words, n, bytes)
	if !o.OK() || n == 0 {
		return
	}
	total := &device.View(l.dev, sum)[0]
	switch bytes {
	case 2:
		*total += exact.SumInt64(device.View(l.dev, device.I16{Addr: words, N: n}))
	case 4:
		*total += exact.SumInt64(device.View(l.dev, device.I32{Addr: words, N: n}))
	default:
		*total += exact.SumInt64(device.View(l.dev, device.I64{Addr: words, N: n}))
	}
}

// SquaredNorm implements exact.SquaredNorm. It returns 0 after an error.
func (l *lane) SquaredNorm(x device.F32) float64 {
	o := l.beginOp("SquaredNorm")
	device.CheckVec(o.Check, "x", x, x.N)
	var sum C.double
	if o.OK() {
		o.checkStatus(C.cpu_squared_norm(l.c, &sum, addrOf(x), C.int64_t(x.N)))
	}
	return float64(sum)
}

// AdamW updates p, m and v and adds the hashes of their words to h.Sums.
func (l *lane) AdamW(p, m, v, g device.F32, a device.AdamW, h device.Hashes) {
	o := l.beginOp("AdamW")
	device.CheckVec(o.Check, "p", p, p.N)
	device.CheckVec(o.Check, "m", m, p.N)
	device.CheckVec(o.Check, "v", v, p.N)
	device.CheckVec(o.Check, "g", g, p.N)
	device.CheckRoom(o.Check, "h.Sums", h.Sums, 2)
	if !o.OK() {
		return
	}
	C.cpu_adamw(l.c, addrOf(p), addrOf(m), addrOf(v), addrOf(g), C.int64_t(p.N), C.cpu_adamw_scalars{
		lr: C.float(a.LR), beta1: C.float(a.Beta1), beta2: C.float(a.Beta2), eps: C.float(a.Eps), decay: C.float(a.Decay),
		correction1: C.float(a.Correction1), correction2: C.float(a.Correction2), scale: C.float(a.Scale),
	}, hashesOf(h))
}

// Momentum updates p and m and adds the hashes of their words to h.Sums.
func (l *lane) Momentum(p, m, g device.F32, a device.Momentum, h device.Hashes) {
	o := l.beginOp("Momentum")
	device.CheckVec(o.Check, "p", p, p.N)
	device.CheckVec(o.Check, "m", m, p.N)
	device.CheckVec(o.Check, "g", g, p.N)
	device.CheckRoom(o.Check, "h.Sums", h.Sums, 2)
	if !o.OK() {
		return
	}
	C.cpu_momentum(l.c, addrOf(p), addrOf(m), addrOf(g), C.int64_t(p.N), C.cpu_momentum_scalars{
		lr: C.float(a.LR), scale: C.float(a.Scale), l2: C.float(a.L2), decay: C.float(a.Decay),
		direction_m: C.float(a.Direction.Moment), direction_g: C.float(a.Direction.Gradient),
		next_m: C.float(a.Next.Moment), next_g: C.float(a.Next.Gradient), sign: C._Bool(a.Sign),
	}, hashesOf(h))
}

func hashesOf(h device.Hashes) C.cpu_hashes {
	return C.cpu_hashes{first: C.uint64_t(h.First), size: C.uint64_t(h.Size), sums: addrOf(h.Sums)}
}

// Hash implements exact.HashFloats. It returns 0 after an error.
func (l *lane) Hash(x device.F32, first uint64) uint64 {
	o := l.beginOp("Hash")
	device.CheckVec(o.Check, "x", x, x.N)
	if !o.OK() {
		return 0
	}
	return uint64(C.cpu_hash(l.c, addrOf(x), C.int64_t(x.N), C.uint64_t(first)))
}
