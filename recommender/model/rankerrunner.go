package model

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// RankerRunner computes with one lane of a device. One goroutine uses it at a time. It keeps its
// memory from call to call.
type RankerRunner struct {
	*laneMemory    // its constants are the periods of ages, and the loss
	m              *Ranker
	catalogue      *RankerCatalogue
	vectors, space vectorTable
	in             *rankerInput // of the newest pass
	own            RankerInput
	act            rankerActivations
	logits         []float32   // R x labels, on the host
	towerPart      networkPart // the blocks, and the normalisation behind them
	partTokens     int         // of TransAct's parts in Scores

	// front computes the stages before firstStage on the CPU, see Scorer.PlaceInput. It is nil if
	// this runner computes all stages.
	front      *Scorer
	firstStage rankerStage

	// These are nil before Scorer.Freeze.
	frozenMaps frozenMaps
	curves     device.Curves // the projection of the ramps; nil if the lane has no such operator
}

// NewRunner reserves the memory of fixed size. On a GPU it sets the lane's precision to the job's.
// A CPU computes a ranker in float32 in any job.
func (m *Ranker) NewRunner(dev device.Device, lane device.Lane, c *RankerCatalogue) (*RankerRunner, error) {
	narrow, err := findNarrow(m.precision, dev, lane)
	if err != nil {
		return nil, fmt.Errorf("open runner: %w", err)
	}
	r, err := m.newFloat32Runner(dev, lane, c)
	if err != nil || narrow == nil {
		return r, err
	}
	lane.SetPrecision(device.BFloat16)
	if n := &m.net.tower; len(n.blocks) > 0 && narrow.Fits(m.what.Width, m.what.Heads) {
		r.towerPart = partBetween(narrow, n.blocks[0].norm1.gamma, n.norm.beta)
	}
	return r, nil
}

func (m *Ranker) newFloat32Runner(dev device.Device, lane device.Lane, c *RankerCatalogue) (*RankerRunner, error) {
	memory, err := openLaneMemory(dev, lane, append(agePeriods(), 0))
	if err != nil {
		return nil, err
	}
	r := &RankerRunner{laneMemory: memory, m: m, catalogue: c, partTokens: m.choosePartTokens(dev)}
	r.vectors, r.space = vectorTable{Vectors: c.vectors, dev: dev}, vectorTable{Vectors: c.space, dev: dev}
	r.act.tower.blocks = make([]blockActivations, len(m.net.tower.blocks))
	return r, nil
}

func (r *RankerRunner) agePeriods() device.F64 { return r.constants.Slice(0, agePeriodCount) }
func (r *RankerRunner) lossSum() device.F64    { return r.constants.Slice(agePeriodCount, r.constants.N) }

// Reload is as for a Runner. A ranker's host reads no parameter.
func (*RankerRunner) Reload(device.F32) {}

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
	in.readLabels(b, r.m.sizes.labels)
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
	return r.AwaitLoss(r.QueueGradient(ctx, params, grad, &r.own, final))
}

// QueueGradient is as for a Runner.
func (r *RankerRunner) QueueGradient(
	ctx context.Context, params, grad device.F32, in *RankerInput, final training.Final,
) (training.Queued, error) {
	if err := r.m.checkBuffers(params, grad); err != nil {
		return training.Queued{}, err
	}
	r.in = &in.rankerInput
	b := in.batch
	res := training.Result{Count: len(b.Item), Tokens: len(b.PastItem)}
	if len(b.Item) == 0 {
		return training.Queued{Result: res}, nil
	}
	p := &rankPass{r, layers{
		on: r.lane, params: params, grad: grad, final: final,
		rate: float32(r.m.what.Dropout), seed: r.m.seed, step: uint64(b.Step), shard: uint64(b.Shard),
	}}
	defer r.space.keepOnDevice()
	defer r.vectors.keepOnDevice()
	err := p.queueGradient(ctx)
	return training.Queued{Result: res, LossAt: r.lossSum()}, p.explainPass(err)
}

func (p *rankPass) queueGradient(ctx context.Context) error {
	if err := p.computeLogits(ctx); err != nil {
		return err
	}
	a := &p.act
	device.Upload(p.on, a.labels, p.in.labels)
	p.on.CrossEntropy(p.lossSum(), a.dlogits.Data, a.logits.Data, a.labels)
	if err := p.backward(ctx); err != nil {
		return err
	}
	p.finishSpan()
	return nil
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
	err := p.computeLogits(ctx)
	if err == nil {
		r.logits = resized(r.logits, len(b.Item)*r.m.sizes.labels)
		device.Download(r.lane, r.logits, r.act.logits.Data)
	}
	if err := cmp.Or(r.lane.Sync(), err); err != nil {
		return nil, fmt.Errorf("score impressions: %w", err)
	}
	return r.logits, nil
}

// computeLogits runs the forward pass.
func (p *rankPass) computeLogits(ctx context.Context) error {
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
	return p.scoreImpressions(ctx)
}

// uploadInput copies what the host has read to the device.
func (r *RankerRunner) uploadInput() {
	for stage := range stageRest + 1 {
		r.arena.uploadAll(r.lane, r.in.transfers(stage))
	}
	r.vectors.upload(r.lane, r.act.vectors, &r.in.vectorRows)
	if r.m.sizes.user > 0 {
		r.space.upload(r.lane, r.act.space, &r.in.spaceRows)
	}
}
