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
func (p *pass) describeLoss(logTau float64) device.AllAction {
	in, a := &p.lossInput, &p.act
	return device.AllAction{
		Users: a.users.unit, Items: a.items.unit,
		Pool: in.candidates.pool, PoolBias: in.poolBias, Mask: in.mask, Seg: p.tokens.segments(),
		Lo: in.targets.lo, Hi: in.targets.hi, Weight: in.weight, Positive: in.target, PosBias: in.bias,
		HostPositive: in.candidates.target, InvTau: float32(1 / max(ieee.Exp(logTau), minTemperature)),
	}
}

// readLogTemperature waits for the lane.
func (p *pass) readLogTemperature() float64 {
	var x [1]float32
	device.Download(p.on, x[:], p.m.net.logTau.vec(p.params))
	return float64(x[0])
}

// readLoss returns the loss and the gradient of the log temperature. It waits for the lane.
func (p *pass) readLoss() (loss, dLogTau float64) {
	var sums [2]float64
	device.Download(p.on, sums[:], p.lossSums())
	return sums[0], sums[1]
}

// addTemperatureGradient adds the gradient of the log temperature. Below the temperature's minimum
// the loss does not depend on it: a gradient that would lower it further is then ignored.
func (p *pass) addTemperatureGradient(logTau, gradient float64) {
	if ieee.Exp(logTau) < minTemperature && gradient > 0 {
		return
	}
	device.Upload(p.on, p.act.scalar, []float32{float32(gradient)})
	to := p.m.net.logTau.mat(p.grad)
	p.on.Add(to, to, device.Matrix(p.act.scalar, 1, 1))
}
