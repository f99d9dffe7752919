package model

import (
	"github.com/ringleader-dev/ringleader/internal/ieee"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// lossInput is what the loss reads beside the embeddings.
type lossInput struct {
	targets    targets
	candidates candidates

	// on the device:
	weight, poolBias, bias device.F32
	target                 device.I32
	mask                   device.U32
}

func (in *lossInput) transfers() []transfer {
	c := &in.candidates
	return []transfer{copyTo(&in.weight, in.targets.weight), copyTo(&in.poolBias, c.poolBias), copyTo(&in.bias, c.bias), copyTo(&in.target, c.target), copyTo(&in.mask, c.mask)}
}

// describeLoss returns the arguments of the loss operator.
func (p *pass) describeLoss() device.AllAction {
	in, a, tau := &p.lossInput, &p.act, ieee.Exp(p.logTau)
	return device.AllAction{
		Users: a.users.unit, Items: a.items.unit,
		Pool: in.candidates.pool, PoolBias: in.poolBias, Mask: in.mask, Seg: p.tokens.segments(),
		Lo: in.targets.lo, Hi: in.targets.hi, Weight: in.weight, Positive: in.target, PosBias: in.bias,
		HostPositive: in.candidates.target, InvTau: float32(1 / max(tau, minTemperature)),
		// Below its minimum, the loss does not depend on the temperature.
		DLogTau: p.m.net.logTau.vec(p.grad), IsClamped: tau < minTemperature,
	}
}

// Reload reads the temperature of these parameters for the calls of QueueGradient. It waits for the
// lane.
func (r *Runner) Reload(params device.F32) {
	var x [1]float32
	device.Download(r.lane, x[:], r.m.net.logTau.vec(params))
	r.logTau = float64(x[0])
}
