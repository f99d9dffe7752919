package model

import "github.com/ringleader-dev/ringleader/worker/device"

// activation is a matrix within a tower, or within a branch of the residual stream. It has the type
// that its branchOperators compute with. At the ends of a tower it also has float32.
type activation struct {
	f32  device.Mat
	bf16 device.Mat16
}

// normLayer is a normalisation with the memory of its results.
type normLayer struct {
	norm
	*normActivations
}

// branchEnd is the last linear map of a branch, and the place of the dropout behind it.
type branchEnd struct {
	linear
	place int
}

// branchOperators compute branches and towers: plainOperators on activations in float32, and
// narrowOperators on bfloat16.
//
// The gradient of a bias is a sum over the gradient of its map's result. plainOperators add it when
// they read this matrix, and narrowOperators when they write it, which saves them a pass. So the
// operators that write it are told the map, as from.
type branchOperators interface {
	// loadWeights precedes the other operators in a pass.
	loadWeights()
	// enter makes x.f32 an input of the operators, and leave makes their result available in x.f32.
	// enterGradient is enter for the gradient of a map's result.
	enter(x activation)
	leave(x activation)
	enterGradient(dy activation, from linear)
	gather(dst, src activation, index device.I32)

	// linear computes y = x*weight^T + bias.
	linear(y, x activation, l linear)
	// linearGELU computes y = drop(GELU(linear(x))) and, unless it is zero, the slope of y.
	linearGELU(y, slope, x activation, l linear, place int)
	// linearAdd computes y = residual + drop(linear(x)) and its normalisation, in one pass.
	linearAdd(y, residual device.Mat, x activation, end *branchEnd, after normLayer)
	layerNorm(x device.Mat, n normLayer)
	// attention computes b.heads from b.qkv.
	attention(b *blockActivations, see attention)

	// linearBackward adds the gradient of the weight, and writes that of x unless dx is zero.
	linearBackward(dx, dy, x activation, l linear)
	// linearGELUBackward is linearBackward for an x that linearGELU has computed with this slope.
	// dx becomes the gradient of the argument of GELU.
	linearGELUBackward(dx, dy, x, slope activation, l, from linear)
	// normBackward adds the gradient of x to dx. Unless from is nil, it returns the gradient of
	// that map's result, in the memory of dy or dx.
	normBackward(dx device.Mat, dy activation, x device.Mat, n normLayer, from *branchEnd) activation
	attentionBackward(dqkv, dheads activation, b *blockActivations, see attention, from linear)
}

// plainOperators are the branchOperators that every device has.
type plainOperators struct{ p *layers }

func (plainOperators) loadWeights()                     {}
func (plainOperators) enter(activation)                 {}
func (plainOperators) leave(activation)                 {}
func (plainOperators) enterGradient(activation, linear) {}

func (o plainOperators) gather(dst, src activation, index device.I32) {
	o.p.on.Gather(dst.f32, src.f32, index)
}

func (o plainOperators) linear(y, x activation, l linear) { o.p.linear(y.f32, x.f32, l) }

func (o plainOperators) linearGELU(y, slope, x activation, l linear, place int) {
	o.p.linearGELU(y.f32, slope.f32, x.f32, l, place)
}

func (o plainOperators) linearAdd(y, residual device.Mat, x activation, end *branchEnd, after normLayer) {
	p := o.p
	p.on.LinearAdd(y, residual, x.f32, end.weight.mat(p.params), end.bias.vec(p.params), p.dropoutAt(end.place), o.describeNorm(after))
}

func (o plainOperators) layerNorm(x device.Mat, n normLayer) { o.p.on.LayerNorm(x, o.describeNorm(n)) }

func (o plainOperators) describeNorm(n normLayer) device.Norm {
	return device.Norm{Y: n.y.f32, Gamma: n.gamma.vec(o.p.params), Beta: n.beta.vec(o.p.params), Mean: n.mean, RStd: n.rstd}
}

func (o plainOperators) attention(b *blockActivations, see attention) {
	o.p.on.Attention(b.heads.f32, b.qkv.f32, b.lse, see.segments, see.heads)
}

func (o plainOperators) linearBackward(dx, dy, x activation, l linear) {
	o.p.linearBackward(dx.f32, dy.f32, x.f32, l)
}

func (o plainOperators) linearGELUBackward(dx, dy, x, slope activation, l, _ linear) {
	o.p.linearGELUBackward(dx.f32, dy.f32, x.f32, slope.f32, l)
}

func (o plainOperators) normBackward(dx device.Mat, dy activation, x device.Mat, n normLayer, from *branchEnd) activation {
	p := o.p
	p.on.LayerNormBackward(dx, n.gamma.vec(p.grad), n.beta.vec(p.grad), dy.f32, x, n.gamma.vec(p.params), n.mean, n.rstd)
	if from == nil {
		return activation{}
	}
	return activation{f32: p.drop(dy.f32, dx, from.place)}
}

func (o plainOperators) attentionBackward(dqkv, dheads activation, b *blockActivations, see attention, _ linear) {
	o.p.on.AttentionBackward(dqkv.f32, dheads.f32, b.heads.f32, b.qkv.f32, b.lse, see.segments, see.heads)
}
