package program

import (
	"context"
	"os"
	"sync"

	"github.com/ringleader-dev/ringleader"
)

// readers read the batches of the next step while a GPU computes this one. They are processes that
// never use the GPU. One goroutine calls the methods.
type readers struct {
	program *Program
	idle    chan *Lane
	ahead   map[ringleader.Shard]*batch
	ctx     context.Context // ends with close
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// batch is what collate returns for a shard, as a pickle between two copies of one process.
type batch struct {
	step ringleader.Step
	done chan struct{}
	file *os.File // set before done is closed; nil: it could not be read
}

func newReaders(p *Program, n int) *readers {
	r := &readers{program: p, idle: make(chan *Lane, n), ahead: map[ringleader.Shard]*batch{}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	for range n {
		r.idle <- &Lane{program: p}
	}
	return r
}

// takeBatch returns the batch of a shard, which the caller closes, and begins to read that of the
// next step. If it returns nil, the process that computes reads the batch, and meets its errors.
func (r *readers) takeBatch(ctx context.Context, step ringleader.Step, s ringleader.Shard) (file *os.File) {
	b := r.ahead[s]
	if b != nil && b.step == step+1 {
		return nil // the step takes a second pass
	}
	if b != nil {
		select {
		case <-b.done:
		case <-ctx.Done():
			return nil
		}
		if file = b.file; file != nil && b.step != step {
			file.Close()
			file = nil
		}
	}
	next := &batch{step: step + 1, done: make(chan struct{})}
	r.ahead[s] = next
	r.running.Go(func() {
		defer close(next.done)
		next.file = r.readBatch(next.step, s)
	})
	return file
}

func (r *readers) readBatch(step ringleader.Step, s ringleader.Shard) *os.File {
	p, l := r.program, <-r.idle
	defer func() { r.idle <- l }()
	indices, err := p.sampler.drawIndices(r.ctx, step, s)
	if err != nil || len(indices) == 0 || step >= p.steps || r.ctx.Err() != nil {
		return nil
	}
	file, err := memoryFile("batch")
	if err != nil {
		return nil
	}
	request := newShardRequest(&p.options.What, step, s, indices)
	request.Op, l.patience = "read", p.findPatience()
	if l.ask(r.ctx, request, nil, file) != nil {
		file.Close()
		return nil
	}
	return file
}

func (r *readers) close() {
	r.cancel()
	r.running.Wait()
	for _, b := range r.ahead {
		if b.file != nil {
			b.file.Close()
		}
	}
	for range cap(r.idle) {
		(<-r.idle).Close()
	}
}
