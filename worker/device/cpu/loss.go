package cpu

// #include "kernels.h"
import "C"

import (
	"math"

	"github.com/ringleader-dev/ringleader/internal/ieee"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// DenseAllAction computes the loss and its gradients. It skips dItems if that is zero.
func (l *lane) DenseAllAction(out device.F64, dUsers, dItems device.Mat, a *device.AllAction) {
	o := l.beginOp("DenseAllAction")
	o.AllAction(out, dUsers, dItems, a)
	if !o.OK() {
		return
	}
	c := C.cpu_all_action{
		out: addrOf(out), dusers: matArg(dUsers), ditems: matArg(dItems), users: matArg(a.Users), items: matArg(a.Items),
		pool: C.int64_t(a.Pool), segments: C.int64_t(a.Seg.Count()), positives: C.int64_t(a.Positive.N),
		pool_bias: addrOf(a.PoolBias), mask: addrOf(a.Mask), weight: addrOf(a.Weight), positive: addrOf(a.Positive), pos_bias: addrOf(a.PosBias),
		inv_tau: C.float(a.InvTau),
	}
	o.checkStatus(C.cpu_dense_all_action(l.c, c, hostPointer(a.Seg.Host), hostPointer(a.Lo), hostPointer(a.Hi)))
	if o.OK() && a.DLogTau.N > 0 {
		if gradient := device.View(l.dev, out)[1]; !(a.IsClamped && gradient > 0) {
			device.View(l.dev, a.DLogTau)[0] += float32(gradient)
		}
	}
}

// CrossEntropy computes in float64.
func (l *lane) CrossEntropy(out device.F64, d, logits, labels device.F32) {
	o := l.beginOp("CrossEntropy")
	if o.CrossEntropy(out, d, logits, labels); o.OK() {
		device.View(l.dev, out)[0] = crossEntropy(device.View(l.dev, d), device.View(l.dev, logits), device.View(l.dev, labels))
	}
}

func crossEntropy(d, logits, labels []float32) (loss float64) {
	for i, z := range logits {
		if labels[i] == device.UnknownLabel {
			d[i] = 0
			continue
		}
		x, y := float64(z), float64(labels[i])
		e := ieee.Exp(-math.Abs(x)) // in (0, 1]
		loss += max(x, 0) - float64(x*y) + ieee.Log(1+e)
		p := 1 / (1 + e)
		if x < 0 {
			p = e / (1 + e)
		}
		d[i] = float32(p - y)
	}
	return loss
}
