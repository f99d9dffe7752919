package cpu

// #include "kernels.h"
import "C"

import "github.com/ringleader-dev/ringleader/worker/device"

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
}
