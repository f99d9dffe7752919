package program

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"
	"unsafe"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// In an ordinary step, a lane gets one request with all its shards, and adds their gradients to the
// trainer's fixed-point accumulator. Rare cases fall back to one float gradient per shard: a step
// that is checked or verified, a process that has died, a program that uses the gradients of its
// parameters.

var _ training.Adder = (*gradients)(nil)

// maxShardsInRequest leaves room for the batch of each: Linux passes 253 files with a message.
const maxShardsInRequest = 240

// shardsAnswer is the answer to a pyproc.AddShardsRequest.
type shardsAnswer struct {
	Shards   []shardAnswer
	OneByOne string `json:"one_by_one"` // why there are no results
	Always   bool   // the reason holds for all steps
	// the rows and the statistics of each shard; outgrown blocks; their carries
	pyproc.Attachments
}

// AddShards implements training.Adder.
func (g *gradients) AddShards(
	ctx context.Context, step ringleader.Step, shards []ringleader.Shard, sum training.Words, final training.Final,
) ([]training.Added, error) {
	if !g.source.takesUsualWay(ctx, step) {
		g.exponents = append(g.exponents[:0], sum.Exponents...)
		return nil, training.ErrOneByOne
	}
	if g.program.isVerified(step + 1) { // in which the trainer may not call this method
		g.exponents = append(g.exponents[:0], sum.Exponents...)
	}
	g.releaseInitialWeights(step)
	added := slices.Repeat([]training.Added{{Unfit: training.Unfit{NaN: -1, Overflow: -1}}}, len(shards))
	var requests []pyproc.ShardRequest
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
	sum.MayStay = sum.MayStay && len(requests) <= maxShardsInRequest
	for part := range slices.Chunk(requests, maxShardsInRequest) {
		early := final != nil && sum.Complete != nil && len(part) == len(places) && len(sum.Totals) > 1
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
	if sum.MayStay {
		g.averager.hasSum = true
	}
	return added, nil
}

// addPart is AddShards for the shards of one request, which all have examples. With early, it
// calls sum.Complete.
func (g *gradients) addPart(ctx context.Context, shards []pyproc.ShardRequest, sum training.Words, early bool) (_ []training.Added, err error) {
	size := g.source.listSpans()[0].Hi
	if g.progress == nil {
		if g.progress, err = pyproc.NewProgress(exact.Blocks(size), len(sum.Totals)); err != nil {
			return nil, err
		}
	}
	request := pyproc.AddShardsRequest{
		Shards: shards, Batches: []int{}, Early: early,
		Accumulator: pyproc.Accumulator{Bytes: sum.Bytes, Fraction: sum.Fraction, Limit: sum.Limit, Bucket: sum.Bucket, Empty: sum.Empty, Stays: sum.MayStay},
	}
	files := []*os.File{sum.File, g.progress.File()}
	for i := range shards {
		batch, err := g.readers.takeBatch(ctx, shards[i])
		if err != nil {
			return make([]training.Added, i), err
		}
		if len(batch) > 0 {
			request.Batches, files = append(request.Batches, i), append(files, batch...)
		}
		request.Parts = append(request.Parts, shards[i].Parts...)
		// Each shard watches its spans, so that what is refused does not depend on the cluster.
		shards[i].Early, shards[i].RetryNonFinite = true, g.retriesNonFinite()
	}
	if next := g.readers.peekNext(shards[0].Shard); next != nil && !g.program.options.isOnHost() {
		request.Batches, files = append(request.Batches, len(shards)), append(files, next)
	}
	shards[0].Load, shards[0].Settings = g.reload, g.executor.takeSettings()
	shards[0].View = g.executor.readView()
	hasReleased := false
	onComplete := func(ranges [][2]int) {
		if early {
			hasReleased = true
			copy(sum.Totals, g.progress.Totals)
			sum.Complete(convertRanges(ranges, size))
		}
	}
	a := attempt{number: 1, began: time.Now(), timeout: g.program.stepTimeout()}
	answer, err := g.accumulate(ctx, request, sum, pyproc.CallOptions{Timeout: a.timeout, OnComplete: onComplete, Files: files})
	if err != nil {
		present := g.progress.PresentShard(len(shards))
		if retries, err := g.judgeAttempt(ctx, err, shards[present], a); !retries {
			return make([]training.Added, present), err
		}
		if hasReleased { // the gang repeats the step
			return make([]training.Added, present), &Error{Text: err.Error(), Local: true}
		}
		g.diedIn = &shards[present].Shard
		return nil, training.ErrOneByOne
	}
	if answer.OneByOne != "" {
		return nil, g.followRefusal(ctx, answer)
	}
	g.reload = false
	g.source.logSmallShards(len(shards), g.progress.LongestShard())
	copy(sum.Totals, g.progress.Totals)
	copy(sum.Seen, g.progress.Seen)
	return g.readAdded(shards, answer, sum)
}

// accumulate sends a request with the lane's progress counters. When ctx ends, they tell the
// process to begin no further shard.
func (g *gradients) accumulate(
	ctx context.Context, request pyproc.AddShardsRequest, sum training.Words, o pyproc.CallOptions,
) (answer shardsAnswer, err error) {
	p := g.progress
	p.Reset()
	copy(p.Totals, sum.Totals)
	copy(p.Exponents, sum.Exponents)
	copy(p.Seen, sum.Seen)
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() { p.Stop(); close(stopped) })
	o.Progress = p
	err = g.executor.compute(ctx, request, &answer, o)
	if !stop() {
		<-stopped // the counters may be closed from now on
	}
	g.program.recordShard(p.LongestShard())
	return answer, err
}

// followRefusal returns the error for an answer without results.
func (g *gradients) followRefusal(ctx context.Context, answer shardsAnswer) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	reason := g.program.options.redactor.Hide(answer.OneByOne)
	if log := g.program.options.Log; log != nil && !g.source.needsFloats.Load() {
		log.Warn("the program's gradients take a slower way to their sum", "reason", reason)
	}
	if answer.Always {
		g.source.needsFloats.Store(true)
		g.program.note("a worker sums this program's gradients the slow way, and on a GPU copies each shard's gradient to the host: " + reason)
	}
	return fmt.Errorf("%w: %s", training.ErrOneByOne, reason)
}

// readAdded returns the results in an answer, and adds its carries to sum.
func (g *gradients) readAdded(shards []pyproc.ShardRequest, answer shardsAnswer, sum training.Words) ([]training.Added, error) {
	n, statistics := len(shards), training.SizeOf(training.Statistics(g.source.model.Tensors))
	if len(answer.Shards) != n || len(answer.Parts) != 2*n+2 {
		return nil, fmt.Errorf("read the program's answer: it has %d results and %d parts for %d shards", len(answer.Shards), len(answer.Parts), n)
	}
	added := make([]training.Added, n)
	for i, a := range answer.Shards {
		a.Parts = answer.Parts[2*i : 2*i+1]
		added[i] = training.Added{
			Result: a.result(shards[i].Indices, ringleader.Step(shards[i].Step)),
			Unfit:  training.Unfit{NaN: a.NaN, Overflow: a.Overflow}, Statistics: decodeNumbers[float32](answer.Parts[2*i+1]),
		}
		if len(added[i].Statistics) != statistics {
			return nil, fmt.Errorf("read the program's answer: it has %d running statistics, want %d", len(added[i].Statistics), statistics)
		}
	}
	blocks, carries := decodeNumbers[int32](answer.Parts[2*n]), decodeNumbers[int32](answer.Parts[2*n+1])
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

// decodeNumbers returns the numbers that a part has.
func decodeNumbers[T int32 | float32 | int64 | float64](part string) []T {
	numbers := make([]T, len(part)/int(unsafe.Sizeof(T(0))))
	copy(littleendian.Bytes(numbers), part)
	return numbers
}
