package program

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// readers are processes that read the batches of the next steps while this one is computed: for a
// GPU, and for a stream. A stream's shard keeps its reader, which has the shard's part open. So any
// lane may compute the shard, also twice, and a lane that dies loses nothing.
type readers struct {
	program *Program
	ctx     context.Context // ends with close
	cancel  context.CancelFunc
	running sync.WaitGroup
	turns   atomic.Uint64 // see chooseReader

	mu     sync.Mutex // of the fields below, and of reader.shards
	pool   []*reader
	shards map[ringleader.Shard]*shardBatches
}

// reader is one process of readers.
type reader struct {
	mu      sync.Mutex // held during a read
	process computeProcess
	shards  []ringleader.Shard
}

// shardBatches belongs to the goroutine that computes the shard.
type shardBatches struct {
	reader *reader
	queue  []*batch // of the present step, and of the next ones
}

// batch is what collate returns for a shard, as a pickle between two copies of one process.
type batch struct {
	step     ringleader.Step
	position checkpoints.Position
	dropped  atomic.Bool
	done     chan struct{} // closed when the fields below are set

	file     *os.File
	next     checkpoints.Position
	examples int
	opened   []partSize
	err      error
	hasDied  bool // the process that read it
}

// newReaders returns n readers. Each process starts with its first batch.
func newReaders(p *Program, n int) *readers {
	r := &readers{program: p, shards: map[ringleader.Shard]*shardBatches{}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	for range n {
		r.pool = append(r.pool, &reader{process: computeProcess{program: p}})
	}
	return r
}

// takeBatch returns the file with a request's batch, which is open until the next call for the
// shard, and begins to read that of the next step. Without a file, the process that computes reads
// the batch, and meets its errors. r may be nil.
func (r *readers) takeBatch(ctx context.Context, request pyproc.ShardRequest) ([]*os.File, error) {
	if r == nil || request.Joint {
		return nil, nil
	}
	b, err := r.awaitBatch(ctx, ringleader.Step(request.Step), request.Shard, request.Position)
	switch {
	case err != nil:
		return nil, err
	case errors.As(b.err, new(awayError)):
		return nil, b.err // a second wait would outlast the hang deadline
	case b.err != nil:
		return nil, nil
	}
	return []*os.File{b.file}, nil
}

// peekNext follows takeBatch. It returns the file of the shard's next batch if that has been read,
// and else nil. r may be nil.
func (r *readers) peekNext(s ringleader.Shard) *os.File {
	if r == nil {
		return nil
	}
	if queue := r.findShard(s).queue; len(queue) > 1 {
		select {
		case <-queue[1].done:
			if queue[1].err == nil {
				return queue[1].file
			}
		default:
		}
	}
	return nil
}

// awaitStream returns a batch of a stream, for takeBatch. Only its reader tells how many examples
// it has, so a reader that dies is replaced.
func (r *readers) awaitStream(ctx context.Context, step ringleader.Step, s ringleader.Shard, at checkpoints.Position) (*batch, error) {
	for attempt := 1; ; attempt++ {
		began := time.Now()
		b, err := r.awaitBatch(ctx, step, s, at)
		switch {
		case err != nil:
			return nil, err
		case b.err == nil || !b.hasDied || errors.As(b.err, new(awayError)) || r.program.stepTimeout().IsExceededBy(time.Since(began)):
			return b, b.err
		case attempt == maxAttempts:
			return nil, fmt.Errorf("%w (%d attempts)", &Error{Text: b.err.Error(), Local: true}, attempt)
		}
	}
}

// awaitBatch waits until a batch is read, or has failed, and begins to read that of the next step.
func (r *readers) awaitBatch(ctx context.Context, step ringleader.Step, s ringleader.Shard, at checkpoints.Position) (*batch, error) {
	b := r.findShard(s)
	for len(b.queue) > 0 && !b.queue[0].serves(step, at) {
		r.dropBatch(b.queue[0])
		b.queue = b.queue[1:]
	}
	if len(b.queue) == 0 {
		b.queue = append(b.queue, r.beginBatch(r.chooseReader(b), step, s, at))
	}
	now, what := b.queue[0], &r.program.options.What
	if !what.Program.Stream { // its batches do not depend on each other
		for next := step + ringleader.Step(len(b.queue)); len(b.queue) <= r.stepsAhead() && next < r.program.steps; next++ {
			b.queue = append(b.queue, r.beginBatch(r.chooseReader(b), next, s, at))
		}
	}
	select {
	case <-now.done:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	goesOn := step+1 < r.program.steps || what.EndsWithStream()
	if now.err == nil && len(b.queue) == 1 && goesOn && !now.next.HasEnded() {
		b.queue = append(b.queue, r.beginBatch(b.reader, step+1, s, now.next))
	}
	return now, nil
}

// stepsAhead returns for how many steps each shard must be read ahead to occupy all readers.
// One of them reads the batch that is awaited.
func (r *readers) stepsAhead() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(1, (len(r.pool)-1+len(r.shards)-1)/len(r.shards))
}

// chooseReader returns the reader for a shard's next batch. Without a stream they take turns.
func (r *readers) chooseReader(b *shardBatches) *reader {
	if r.program.options.What.Program.Stream {
		return b.reader
	}
	return r.pool[r.turns.Add(1)%uint64(len(r.pool))]
}

// serves tells whether b is the wanted batch, and has not failed. Its cause may be gone by now.
func (b *batch) serves(step ringleader.Step, position checkpoints.Position) bool {
	if b.step != step || b.position != position {
		return false
	}
	select {
	case <-b.done:
		return b.err == nil
	default:
		return true
	}
}

// findShard gives a new shard the reader that has the fewest.
func (r *readers) findShard(s ringleader.Shard) *shardBatches {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.shards[s] == nil {
		idle := slices.MinFunc(r.pool, func(a, b *reader) int { return len(a.shards) - len(b.shards) })
		idle.shards, r.shards[s] = append(idle.shards, s), &shardBatches{reader: idle}
	}
	return r.shards[s]
}

func (r *readers) beginBatch(by *reader, step ringleader.Step, s ringleader.Shard, at checkpoints.Position) *batch {
	b := &batch{step: step, position: at, done: make(chan struct{})}
	r.running.Go(func() {
		defer close(b.done)
		by.mu.Lock()
		defer by.mu.Unlock()
		if !b.dropped.Load() {
			b.err = r.readBatch(by, s, b)
		}
	})
	return b
}

// errNoExamples is the error of a batch that no step will ask for.
var errNoExamples = errors.New("the shard has no examples in this step")

func (r *readers) readBatch(by *reader, s ringleader.Shard, b *batch) error {
	p := r.program
	indices, err := p.sampler.drawIndices(r.ctx, b.step, s)
	if err != nil {
		return err
	}
	if len(indices) == 0 {
		return errNoExamples
	}
	if b.file, err = pyproc.MemoryFile("batch"); err != nil {
		return err
	}
	r.mu.Lock()
	request := pyproc.ReadRequest{ShardRequest: newShardRequest(&p.options.What, b.step, s, indices), Shards: slices.Clone(by.shards)}
	r.mu.Unlock()
	request.Position = b.position
	var answer struct {
		Position checkpoints.Position
		Examples int
		Opened   []partSize
	}
	err = by.process.call(r.ctx, request, &answer, pyproc.CallOptions{Timeout: p.stepTimeout(), Files: []*os.File{b.file}})
	b.next, b.examples, b.opened, b.hasDied = answer.Position, answer.Examples, answer.Opened, !by.process.isRunning()
	return err
}

// dropBatch releases a batch as soon as it is read.
func (r *readers) dropBatch(b *batch) {
	b.dropped.Store(true)
	r.running.Go(func() {
		if <-b.done; b.file != nil {
			b.file.Close()
		}
	})
}

// keepShards releases all other shards. No batch is taken meanwhile. r may be nil.
func (r *readers) keepShards(keep ...ringleader.Shard) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.shards, func(s ringleader.Shard, b *shardBatches) bool {
		if slices.Contains(keep, s) {
			return false
		}
		for _, queued := range b.queue {
			r.dropBatch(queued)
		}
		b.reader.shards = slices.DeleteFunc(b.reader.shards, func(other ringleader.Shard) bool { return other == s })
		return true
	})
}

// close ends the processes. r may be nil.
func (r *readers) close() {
	if r == nil {
		return
	}
	r.keepShards()
	r.cancel()
	r.running.Wait()
	for _, reader := range r.pool {
		reader.process.close()
	}
}
