package recsource

import (
	"context"
	"runtime"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// runner computes gradients on one lane, as a model.Runner does. I is its input for a batch B.
type runner[B, I any] interface {
	UseCache(c *model.VectorCache)
	Prepare(in *I, b *B) error
	Release(in *I)
	Reload(params device.F32)
	QueueGradient(ctx context.Context, params, grad device.F32, in *I, final training.Final) (training.Queued, error)
	AwaitLoss(q training.Queued, err error) (training.Result, error)
	Close()
}

// prepared is all that the host computes for a turn.
type prepared[B, I any] struct {
	batch  B
	input  I
	ledger uint64
	err    error // of Prepare; it counts only if a lane takes the turn
}

// supply is what the lanes of one device share.
type supply[B, I any] struct {
	feed[prepared[B, I]]
	vectors model.VectorCache
	lanes   int // that are open
}

// supplyKey is equal for lanes that train the same parameters.
type supplyKey struct {
	device string
	params device.F32
}

func keyOf(l training.Lane) supplyKey { return supplyKey{l.Device.Name(), l.Params} }

// countSpareReaders returns how many batches are read ahead besides one for each lane. A core needs
// three times as long for a batch of the published model as an H200 needs for its gradient, and a
// ranker leaves the GPU even less to do. Each batch takes memory, which sets the upper limit.
func countSpareReaders() int { return min(max(runtime.GOMAXPROCS(0)-2, 5), 14) }

// OpenLane implements training.Source.
func (s *sampled[B, I]) OpenLane(l training.Lane) (training.Gradients, error) {
	run, err := s.openRunner(l.Device, l.Lane)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.supplies == nil {
		s.supplies = map[supplyKey]*supply[B, I]{}
	}
	from := s.supplies[keyOf(l)]
	if from == nil {
		from = &supply[B, I]{}
		from.depth = l.Device.Lanes() + countSpareReaders()
		from.read = func(p *prepared[B, I], t turn) {
			s.sampler.Batch(&p.batch, t.step, t.shard)
			p.ledger, p.err = s.sampler.LedgerOf(&p.batch), run.Prepare(&p.input, &p.batch)
		}
		s.supplies[keyOf(l)] = from
	}
	from.lanes++
	run.UseCache(&from.vectors)
	return &gradients[B, I]{run, s, from, l}, nil
}

// gradients implements training.Gradients.
type gradients[B, I any] struct {
	runner runner[B, I]
	source *sampled[B, I]
	supply *supply[B, I]
	lane   training.Lane
}

// Expect implements training.Prefetcher.
func (g *gradients[B, I]) Expect(step ringleader.Step, shards []ringleader.Shard) {
	var plan []turn
	// A worker with few shards needs several further steps to keep its readers busy.
	further := ringleader.Step(1 + g.supply.depth/max(len(shards), 1))
	for end := min(step+1+further, g.source.sampler.Steps()); step < end; step++ {
		for _, shard := range shards {
			plan = append(plan, turn{step, shard})
		}
	}
	g.supply.expect(plan)
}

// Gradient computes the gradient of the shard's batch.
func (g *gradients[B, I]) Gradient(
	ctx context.Context, step ringleader.Step, s ringleader.Shard, final training.Final,
) (training.Result, error) {
	g.Reload()
	return g.runner.AwaitLoss(g.QueueGradient(ctx, step, s, final))
}

// Reload implements training.Reloader.
func (g *gradients[B, I]) Reload() { g.runner.Reload(g.lane.Params) }

// QueueGradient implements training.Queuer.
func (g *gradients[B, I]) QueueGradient(
	ctx context.Context, step ringleader.Step, s ringleader.Shard, final training.Final,
) (res training.Queued, err error) {
	g.supply.use(turn{step, s}, func(p *prepared[B, I]) {
		if err = p.err; err == nil {
			res, err = g.runner.QueueGradient(ctx, g.lane.Params, g.lane.Grad, &p.input, final)
		}
		res.Examples, res.Ledger = g.source.examples(&p.batch), p.ledger
	})
	return res, err
}

// Close implements training.Gradients. The last lane of a device closes its supply.
func (g *gradients[B, I]) Close() {
	g.source.mu.Lock()
	defer g.source.mu.Unlock()
	if g.supply.lanes--; g.supply.lanes == 0 {
		g.supply.close(func(p *prepared[B, I]) { g.runner.Release(&p.input) })
		g.supply.vectors.Close()
		delete(g.source.supplies, keyOf(g.lane))
	}
	g.runner.Close()
}
