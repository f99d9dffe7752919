package model

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/ieee"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// RankerRunner computes with one lane of a device. One goroutine uses it at a time. It keeps its
// memory from call to call.
type RankerRunner struct {
	*laneMemory    // its constants are the periods of ages
	m              *Ranker
	catalogue      *RankerCatalogue
	vectors, space vectorTable
	in             *rankerInput // of the newest pass
	own            RankerInput
	act            rankerActivations
	logits         []float32 // R x labels, on the host
	dlogits        []float32
	partTokens     int // of TransAct's parts in Scores

	// front computes the stages before firstStage on the CPU, see Scorer.PlaceInput. It is nil if
	// this runner computes all stages.
	front      *Scorer
	firstStage rankerStage

	// These are nil before Scorer.Freeze.
	frozenMaps frozenMaps
	curves     device.Curves // the projection of the ramps; nil if the lane has no such operator
}

// NewRunner reserves the memory of fixed size.
func (m *Ranker) NewRunner(dev device.Device, lane device.Lane, c *RankerCatalogue) (*RankerRunner, error) {
	memory, err := openLaneMemory(dev, lane, agePeriods())
	if err != nil {
		return nil, err
	}
	r := &RankerRunner{laneMemory: memory, m: m, catalogue: c, partTokens: m.choosePartTokens(dev)}
	r.vectors, r.space = vectorTable{Vectors: c.vectors, dev: dev}, vectorTable{Vectors: c.space, dev: dev}
	r.act.tower.blocks = make([]blockActivations, len(m.net.tower.blocks))
	return r, nil
}

// RankerInput is to a RankerRunner what an Input is to a Runner.
type RankerInput struct{ rankerInput }

// UseCache is as for a Runner.
func (r *RankerRunner) UseCache(c *VectorCache) {
	r.vectors.resident, r.space.resident = &c.content, &c.space
}

// Release is as for a Runner.
func (r *RankerRunner) Release(in *RankerInput) {
	in.vectorRows.release()
	in.spaceRows.release()
}

// Close releases the runner's memory. The lane stays open.
func (r *RankerRunner) Close() {
	r.Release(&r.own)
	r.laneMemory.Close()
}

// Prepare is as for a Runner.
func (r *RankerRunner) Prepare(in *RankerInput, b *impressions.Batch) error {
	return r.readBatch(in, b, math.MaxInt)
}

// readBatch is Prepare with a limit for the parts of TransAct.
func (r *RankerRunner) readBatch(in *RankerInput, b *impressions.Batch, partTokens int) error {
	if in.batch = b; len(b.Item) == 0 {
		return nil
	}
	if err := in.own.readFeatures(b, r.m, r.curves != nil); err != nil {
		return err
	}
	in.readRequests(b, r.m, r.catalogue, partTokens)
	r.vectors.choose(&in.vectorRows, in.items.item, 0)
	if r.m.sizes.user > 0 {
		r.space.choose(&in.spaceRows, in.items.item[:in.candidates], 0)
	}
	return nil
}

// rankPass computes logits, and the gradient if grad is not empty.
type rankPass struct {
	*RankerRunner
	layers
}

// Gradient adds the gradient of a shard's loss to grad. The loss is the sum over all impressions
// and labels of the cross-entropy. Result.Count is the number of impressions, by which the update
// divides.
func (r *RankerRunner) Gradient(
	ctx context.Context, params, grad device.F32, b *impressions.Batch, final training.Final,
) (training.Result, error) {
	if err := r.Prepare(&r.own, b); err != nil {
		return training.Result{}, err
	}
	return r.PreparedGradient(ctx, params, grad, &r.own, final)
}

// PreparedGradient is the device's part of Gradient.
func (r *RankerRunner) PreparedGradient(
	ctx context.Context, params, grad device.F32, in *RankerInput, final training.Final,
) (training.Result, error) {
	if err := r.m.checkBuffers(params, grad); err != nil {
		return training.Result{}, err
	}
	r.in = &in.rankerInput
	b := in.batch
	res := training.Result{Count: len(b.Item), Tokens: len(b.PastItem)}
	if len(b.Item) == 0 {
		return res, nil
	}
	p := &rankPass{r, layers{
		on: r.lane, params: params, grad: grad, final: final,
		rate: float32(r.m.what.Dropout), seed: r.m.seed, step: uint64(b.Step), shard: uint64(b.Shard),
	}}
	defer r.space.keepOnDevice()
	defer r.vectors.keepOnDevice()
	loss, err := p.computeGradient(ctx, b)
	return p.finishGradient(res, loss, err)
}

func (p *rankPass) computeGradient(ctx context.Context, b *impressions.Batch) (float64, error) {
	if err := p.computeLogits(ctx, b); err != nil {
		return 0, err
	}
	p.dlogits = slices.Grow(p.dlogits[:0], len(p.logits))[:len(p.logits)]
	loss := crossEntropy(p.dlogits, p.logits, b.Labels)
	device.Upload(p.on, p.act.dlogits.Data, p.dlogits)
	if err := p.backward(ctx); err != nil {
		return 0, err
	}
	p.finishSpan()
	return loss, nil
}

// Scores returns the logits of all impressions of a batch, impressions x labels. They are valid
// until the next call.
func (r *RankerRunner) Scores(ctx context.Context, params device.F32, b *impressions.Batch) ([]float32, error) {
	if params.N != r.m.length {
		return nil, fmt.Errorf("score impressions: %d parameters, want %d", params.N, r.m.length)
	}
	if len(b.Item) == 0 {
		return nil, nil
	}
	reader := r
	if r.front != nil {
		reader = r.front.runner
	}
	if err := reader.readBatch(&reader.own, b, r.partTokens); err != nil {
		return nil, err
	}
	r.in = &reader.own.rankerInput
	p := &rankPass{r, layers{on: r.lane, params: params, frozen: r.frozenMaps}}
	err := p.computeLogits(ctx, b)
	if err := cmp.Or(r.lane.Sync(), err); err != nil {
		return nil, fmt.Errorf("score impressions: %w", err)
	}
	return r.logits, nil
}

// computeLogits runs the forward pass and copies the logits to the host.
func (p *rankPass) computeLogits(ctx context.Context, b *impressions.Batch) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := p.arena.fitBuffers(func() { p.reserveBuffers(p.hasBackward()) }); err != nil {
		return err
	}
	if p.front == nil {
		p.uploadInput()
	} else if err := p.receiveInput(); err != nil {
		return err
	}
	p.encodeInput(p.firstStage, stageRest)
	if err := p.scoreImpressions(ctx); err != nil {
		return err
	}
	n := len(b.Item) * p.m.sizes.labels
	p.logits = slices.Grow(p.logits[:0], n)[:n]
	device.Download(p.on, p.logits, p.act.logits.Data)
	return nil
}

// uploadInput copies what the host has read to the device.
func (r *RankerRunner) uploadInput() {
	for stage := range stageRest + 1 {
		uploadAll(r.lane, r.in.transfers(stage))
	}
	r.vectors.upload(r.lane, r.act.vectors, &r.in.vectorRows)
	if r.m.sizes.user > 0 {
		r.space.upload(r.lane, r.act.space, &r.in.spaceRows)
	}
}

// crossEntropy returns the sum over all impressions and labels of the cross-entropy of logits, and
// writes its gradient to d. Bit l of an impression's labels is its label l. An unknown label
// adds nothing.
func crossEntropy(d, logits []float32, labels []int32) (loss float64) {
	heads := len(logits) / len(labels)
	for i, z := range logits {
		if impressions.IsUnknown(labels[i/heads], i%heads) {
			d[i] = 0
			continue
		}
		x, y := float64(z), float64(labels[i/heads]>>(i%heads)&1)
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
