package worker

import (
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// describeLimits tells a leader which jobs the worker cannot train.
func (a *agent) describeLimits() *rpcpb.WorkerLimits {
	limits := &rpcpb.WorkerLimits{}
	if err := a.cfg.Unconfined; err != nil {
		limits.Unconfined = err.Error()
	}
	if err := a.cfg.NoKernels; err != nil {
		limits.BuiltIn = err.Error()
	}
	if err := device.CheckPrecision(a.cfg.Device, "bfloat16"); err != nil {
		limits.Bfloat16 = err.Error()
	}
	return limits
}
