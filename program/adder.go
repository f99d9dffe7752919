package program

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/exact"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/training"
)

// In an ordinary step, a lane gets one request with all its shards, and adds their gradients to
// the trainer's words. All that is rare has the trainer ask for one shard after the other: a step
// that is checked, a process that has died, a program that uses the gradients of its parameters.

var _ training.Adder = (*gradients)(nil)

// maxShardsInRequest leaves room for the batch of each: Linux passes 253 files with a message.
const maxShardsInRequest = 240

// shardsRequest asks a process to add the gradients of shards to words.
type shardsRequest struct {
	Op     string         `json:"op"`
	Shards []shardRequest `json:"shards"`
	Words  struct {       // see training.Words
		Bytes    int     `json:"bytes"`
		Fraction int     `json:"fraction"`
		Limit    float32 `json:"limit"`
		Bucket   int     `json:"bucket"`
		Empty    bool    `json:"empty"`
	} `json:"words"`
	Batches     []int `json:"batches"` // the places in Shards of those whose batches come as files
	Spans       []int `json:"spans"`   // the first elements of the spans of which the process tells
	attachments       // with a joint loss, the slice of each shard
}

// shardsAnswer is the answer to a shardsRequest.
type shardsAnswer struct {
	Shards      []shardAnswer
	OneByOne    string `json:"one_by_one"` // why there are no results
	Always      bool   // the reason holds for all steps
	attachments        // the rows and the statistics of each shard; outgrown blocks; their carries
}

// AddShards implements training.Adder.
func (g *gradients) AddShards(
	ctx context.Context, step ringleader.Step, shards []ringleader.Shard, sum training.Words, final training.Final,
) ([]training.Added, error) {
	if g.program.isChecked(step) || g.source.hasFailedAt(step) || g.source.lacksWords.Load() {
		return nil, training.ErrOneByOne
	}
	g.releaseInitialWeights(step)
	added := slices.Repeat([]training.Added{{Unfit: training.Unfit{NaN: -1, Overflow: -1}}}, len(shards))
	var requests []shardRequest
	var places []int // in shards
	for i, s := range shards {
		request, err := g.source.prepareShard(ctx, opGradient, step, s)
		if err != nil {
			return added[:i], err
		}
		if request != nil {
			requests, places = append(requests, *request), append(places, i)
		} else {
			added[i].Result = g.source.skipShard(s)
		}
	}
	if len(requests) == 0 {
		return nil, training.ErrOneByOne
	}
	for part := range slices.Chunk(requests, maxShardsInRequest) {
		early := final
		if len(part) < len(places) {
			early = nil
		}
		results, err := g.addPart(ctx, part, sum, early)
		if errors.Is(err, training.ErrOneByOne) {
			return nil, err
		}
		if err != nil {
			failed := places[len(results)]
			return added[:failed], g.source.explainFailure(err, step, shards[failed])
		}
		for i, result := range results {
			added[places[i]] = result
		}
		places, sum.Empty = places[len(part):], false
	}
	return added, nil
}

// addPart is AddShards for the shards of one request, which all have examples.
func (g *gradients) addPart(ctx context.Context, shards []shardRequest, sum training.Words, final training.Final) (_ []training.Added, err error) {
	request := shardsRequest{Op: "add_shards", Shards: shards, Batches: []int{}, Spans: []int{}}
	w := &request.Words
	w.Bytes, w.Fraction, w.Limit, w.Bucket, w.Empty = sum.Bytes, sum.Fraction, sum.Limit, sum.Bucket, sum.Empty
	var batches []*os.File
	for i := range shards {
		batch, err := g.readers.takeBatch(ctx, shards[i])
		if err != nil {
			return make([]training.Added, i), err
		}
		if len(batch) > 0 {
			request.Batches, batches = append(request.Batches, i), append(batches, batch...)
		}
		// Each shard watches its spans, so that what is refused does not depend on the cluster.
		request.parts, shards[i].Early = append(request.parts, shards[i].parts...), true
		shards[i].Doubts = g.doubtsNumbers()
	}
	shards[0].Load, shards[0].Settings = g.reload, g.takeSettings()
	spans := g.listSpans()
	if g.tally == nil {
		if g.tally, err = newTally(exact.Blocks(spans[0].Hi), len(sum.Totals)); err != nil {
			g.settings = nil // the process has not got them
			return nil, err
		}
	}
	hasTold := false
	g.early = func(span int) {
		if span >= 0 && span < len(request.Spans) {
			hasTold = true
			copy(sum.Totals, g.tally.totals)
			final(span)
		}
	}
	// A new process may find that it needs floats. Before a span has left, that costs no step.
	for _, span := range spans[:len(spans)-1] {
		if final != nil && (g.process != nil || g.keeper.isAlone()) {
			request.Spans = append(request.Spans, span.Lo)
		}
	}
	g.tally.begin(sum)
	g.patience = g.program.findPatience()
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() { g.tally.stopped.Store(1); close(stopped) })
	began := time.Now()
	var answer shardsAnswer
	err = g.compute(ctx, g.tally, request, &answer, append([]*os.File{sum.File, g.tally.memory.File}, batches...)...)
	if !stop() {
		<-stopped // the tally may be closed from now on
	}
	g.program.recordShard(g.tally.longestShard())
	present := g.tally.findPresent(len(shards))
	if err != nil {
		if again, err := g.judgeAttempt(ctx, err, shards[present], 1, began); !again {
			return make([]training.Added, present), err
		}
		if hasTold { // the gang repeats the step
			return make([]training.Added, present), &Error{err.Error(), true}
		}
		g.diedIn = &shards[present].Shard
		return nil, training.ErrOneByOne
	}
	if answer.OneByOne != "" {
		return nil, g.followRefusal(ctx, answer)
	}
	g.reload = false
	copy(sum.Totals, g.tally.totals)
	copy(sum.Seen, g.tally.seen)
	return g.readAdded(shards, answer, sum)
}

// listSpans returns the spans of the gradient that the lane computes.
func (g *gradients) listSpans() []training.Span {
	if g.settings != nil {
		return g.settings.ranges
	}
	return g.source.model.Spans
}

// followRefusal returns the error for an answer without results.
func (g *gradients) followRefusal(ctx context.Context, answer shardsAnswer) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	reason := g.program.options.redactor.Hide(answer.OneByOne)
	if log := g.program.options.Log; log != nil && !g.source.lacksWords.Load() {
		log.Warn("the program's gradients take a slower way to their sum", "reason", reason)
	}
	if answer.Always {
		g.source.lacksWords.Store(true)
	}
	return fmt.Errorf("%w: %s", training.ErrOneByOne, reason)
}

// readAdded returns the results in an answer, and adds its carries to sum.
func (g *gradients) readAdded(shards []shardRequest, answer shardsAnswer, sum training.Words) ([]training.Added, error) {
	n, statistics := len(shards), training.SizeOf(training.Statistics(g.source.model.Tensors))
	if len(answer.Shards) != n || len(answer.parts) != 2*n+2 {
		return nil, fmt.Errorf("read the program's answer: it has %d results and %d parts for %d shards", len(answer.Shards), len(answer.parts), n)
	}
	added := make([]training.Added, n)
	for i, a := range answer.Shards {
		a.parts = answer.parts[2*i : 2*i+1]
		added[i] = training.Added{
			Result: a.result(shards[i].Indices, ringleader.Step(shards[i].Step)),
			Unfit:  training.Unfit{NaN: a.NaN, Overflow: a.Overflow}, Statistics: decodeNumbers[float32](answer.parts[2*i+1]),
		}
		if len(added[i].Statistics) != statistics {
			return nil, fmt.Errorf("read the program's answer: it has %d running statistics, want %d", len(added[i].Statistics), statistics)
		}
	}
	blocks, carries := decodeNumbers[int32](answer.parts[2*n]), decodeNumbers[int32](answer.parts[2*n+1])
	if len(carries) != exact.BlockElements*len(blocks) || len(blocks) > len(sum.Exponents) {
		return nil, fmt.Errorf("read the program's answer: it has %d carries for %d blocks", len(carries), len(blocks))
	}
	for i, block := range blocks {
		ofBlock := carries[i*exact.BlockElements:][:exact.BlockElements]
		for k, before := range sum.Carries[int(block)] {
			ofBlock[k] += before
		}
		sum.Carries[int(block)] = ofBlock
	}
	return added, nil
}

// decodeNumbers returns the numbers of 4 bytes that a part has.
func decodeNumbers[T int32 | float32](part string) []T {
	numbers := make([]T, len(part)/4)
	copy(littleendian.Bytes(numbers), part)
	return numbers
}
