package program

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/exact"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/training"
)

// gpuLane implements training.Gradients and training.Summer with a keeper's process that is alone.
type gpuLane struct {
	keeper  *keeper
	grad    *os.File
	failure error // that ends the job; Reload forgets it
	reload  bool  // see shardRequest.Load
}

var _ training.Summer = (*gpuLane)(nil)

// Gradient implements training.Gradients.
func (l *gpuLane) Gradient(
	ctx context.Context, step ringleader.Step, s ringleader.Shard, _ training.Final,
) (training.Result, error) {
	res, _, err := l.computeShard(ctx, step, s, false)
	return res, err
}

// AddShard implements training.Summer.
func (l *gpuLane) AddShard(
	ctx context.Context, step ringleader.Step, s ringleader.Shard,
) (training.Result, training.Unfit, error) {
	return l.computeShard(ctx, step, s, true)
}

func (l *gpuLane) computeShard(
	ctx context.Context, step ringleader.Step, s ringleader.Shard, summed bool,
) (res training.Result, unfit training.Unfit, err error) {
	request, answer, err := l.askShard(ctx, opGradient, step, s, summed)
	if err == nil && request != nil {
		res, err = l.keeper.source.finishShard(request, answer)
	}
	return res, training.Unfit{NaN: answer.NaN, Overflow: answer.Overflow}, err
}

// askShard has the process do an operation on a shard. The request is nil if the shard is empty.
func (l *gpuLane) askShard(
	ctx context.Context, op string, step ringleader.Step, s ringleader.Shard, summed bool,
) (request *shardRequest, answer shardAnswer, err error) {
	answer.NaN, answer.Overflow = -1, -1
	if request, err = l.keeper.source.prepareShard(ctx, op, step, s); err != nil || request == nil {
		return nil, answer, err
	}
	if err = l.failure; err == nil { // only the first failure is shown
		request.Load, l.reload = l.reload, false
		err = l.askKeeper(ctx, *request, summed, &answer)
	}
	if err = l.keeper.source.explainFailure(err, step, s); training.IsJobError(err) {
		l.failure = err
	}
	return request, answer, err
}

func (l *gpuLane) askKeeper(ctx context.Context, request shardRequest, summed bool, answer *shardAnswer) error {
	batch, err := l.keeper.source.readers.takeBatch(ctx, request)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	k, files := l.keeper, append([]*os.File{l.grad}, batch...)
	k.mu.Lock()
	defer k.mu.Unlock()
	request.Summed = summed
	began := time.Now()
	if err := k.call(ctx, request, answer, files...); err != nil {
		return err
	}
	k.source.program.recordShard(time.Since(began))
	if answer.Checksum != nil { // the replay repeats the shard: the GPU holds only one process
		request.Want, request.Summed = answer.Checksum, false
		k.repeats[request.Shard] = request
	}
	return nil
}

// BeginSum implements training.Summer.
func (l *gpuLane) BeginSum(ctx context.Context, exponents []int8, fraction int) error {
	l.keeper.mu.Lock()
	defer l.keeper.mu.Unlock()
	request := map[string]any{"op": "begin_sum", "exponents": littleendian.Bytes(exponents), "fraction": fraction}
	return l.keeper.call(ctx, request, nil, l.grad)
}

// TakeSum implements training.Summer.
func (l *gpuLane) TakeSum(ctx context.Context) (training.Sum, error) {
	l.keeper.mu.Lock()
	defer l.keeper.mu.Unlock()
	var answer struct {
		Largest, Elements []byte
		Total             uint32
		Blocks            []int
	}
	if err := l.keeper.call(ctx, map[string]any{"op": "take_sum"}, &answer); err != nil {
		if l.failure != nil { // the last attempt at a shard has ended the process
			err = l.failure
		}
		return training.Sum{}, err
	}
	blocks := exact.Blocks(training.SizeOf(l.keeper.kept.Tensors))
	sum := training.Sum{
		Total: answer.Total, Blocks: answer.Blocks,
		Largest: make([]float32, blocks), Elements: make([]float32, exact.BlockElements*len(answer.Blocks)),
	}
	isWhole := len(answer.Largest) == 4*len(sum.Largest) && len(answer.Elements) == 4*len(sum.Elements)
	for _, block := range answer.Blocks {
		isWhole = isWhole && block >= 0 && block < blocks
	}
	if !isWhole {
		return training.Sum{}, fmt.Errorf("read the program's sum: it does not have %d blocks", blocks)
	}
	copy(littleendian.Bytes(sum.Largest), answer.Largest)
	copy(littleendian.Bytes(sum.Elements), answer.Elements)
	return sum, nil
}

// Reload implements training.Reloader.
func (l *gpuLane) Reload() { l.reload, l.failure = true, nil }

// Close implements training.Gradients.
func (l *gpuLane) Close() {}
