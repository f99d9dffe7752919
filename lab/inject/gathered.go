package inject

import (
	"context"
	"slices"
	"sync"
	"unsafe"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// gathered flips bits in what a worker gathers for a job with tables and a joint loss.
type gathered struct {
	mu     sync.Mutex
	orders map[string]uint64 // FlipRows and FlipEncoded, until they are executed
	rows   string            // of the last shard in this pass
}

func (g *gathered) addOrder(order string, n uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.orders == nil {
		g.orders = map[string]uint64{}
	}
	g.orders[order] = n
}

// flipIfDue executes an order on data, which ends with a float32. It changes the memory of data.
func (g *gathered) flipIfDue(order, data string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if n, due := g.orders[order]; due && len(data) >= 4 {
		delete(g.orders, order)
		// These bits of the fraction survive the rounding of a sum, and never give a NaN.
		unsafe.Slice(unsafe.StringData(data), len(data))[len(data)-3] ^= 1 << (n % 8)
	}
}

func (g *gathered) swapRows(rows string) (before string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before, g.rows = g.rows, rows
	return before
}

// wrapOpen wraps the sources of jobs that have tables and a joint loss, and compute on a CPU.
func (g *gathered) wrapOpen(open training.Open) training.Open {
	return func(ctx context.Context, spec job.Spec, host training.Host) (training.Source, error) {
		source, err := open(ctx, spec, host)
		if err != nil || !CanFlipGathered(&spec) {
			return source, err
		}
		return gatheredSource{source, g}, nil
	}
}

// CanFlipGathered tells whether FlipRows and FlipEncoded have an effect on a job.
func CanFlipGathered(spec *job.Spec) bool {
	return spec.What.Program.Sparse && spec.What.Program.Joint && spec.How.Device != "cuda"
}

type gatheredSource struct {
	training.Source
	faults *gathered
}

// Model implements training.Source.
func (s gatheredSource) Model() training.Model {
	m := s.Source.Model()
	m.Keeper = gatheredKeeper{m.Keeper.(programKeeper), s.faults}
	return m
}

// OpenLane implements training.Source.
func (s gatheredSource) OpenLane(l training.Lane) (training.Gradients, error) {
	opened, err := s.Source.OpenLane(l)
	if err != nil {
		return nil, err
	}
	return gatheredLane{opened.(programLane), s.faults}, nil
}

// programKeeper and programLane have all interfaces that a program's keeper and lanes implement. A
// wrapper that hid one would change how the engine trains the job.
type (
	programKeeper interface {
		training.TableKeeper
		training.Forker
		training.StateHasher
	}
	programLane interface {
		training.Gradients
		training.Reloader
		training.Encoder
		training.Adder
	}
)

type gatheredKeeper struct {
	programKeeper
	faults *gathered
}

// Hash implements training.Keeper. A step calls it after its shards and before their gather.
func (k gatheredKeeper) Hash(ctx context.Context) (uint64, error) {
	k.faults.flipIfDue(FlipRows, k.faults.swapRows(""))
	return k.programKeeper.Hash(ctx)
}

type gatheredLane struct {
	programLane
	faults *gathered
}

// Gradient implements training.Gradients.
func (l gatheredLane) Gradient(
	ctx context.Context, step ringleader.Step, s ringleader.Shard, final training.Final,
) (training.Result, error) {
	res, err := l.programLane.Gradient(ctx, step, s, final)
	l.faults.swapRows(res.Rows)
	return res, err
}

// AddShards implements training.Adder.
func (l gatheredLane) AddShards(
	ctx context.Context, step ringleader.Step, shards []ringleader.Shard, sum training.Words, final training.Final,
) ([]training.Added, error) {
	added, err := l.programLane.AddShards(ctx, step, shards, sum, final)
	if len(added) > 0 {
		l.faults.swapRows(added[len(added)-1].Rows)
	}
	return added, err
}

// SetEncoded implements training.Encoder. The gather has checked the values by now.
func (l gatheredLane) SetEncoded(encoded []string) {
	l.faults.flipIfDue(FlipEncoded, slices.MaxFunc(encoded, func(a, b string) int { return len(a) - len(b) }))
	l.programLane.SetEncoded(encoded)
}
