package engine

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// gatherResults gives all members the extras and the rows of all shards. It returns a hash of the
// tables, which members compare as a part of their digests.
func (e *Engine) gatherResults(ctx context.Context, group *allreduce.Group) (tables uint64, err error) {
	if e.tables == nil && !e.model.Joint {
		return 0, e.sumExtras(ctx, group)
	}
	data, failed, err := gatherParcels(ctx, group, e.step, resultsBucket, e.parcels)
	if err != nil {
		return 0, fmt.Errorf("gather extras and rows of the shards: %w", err)
	}
	rows := data[copy(e.extras, data):]
	if failed || e.tables == nil { // a keeper may have ended with a shard that has failed
		return 0, nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if tables, err = e.tables.TakeRows(context.Background(), e.step, rows, group.Size() > 1); err != nil {
		e.step = NoState
	}
	return tables, err
}

// sumExtras gathers the extras of a job with two sums: of the lengths and of the bytes.
// Only the owner of a shard has words other than 0.
func (e *Engine) sumExtras(ctx context.Context, group *allreduce.Group) error {
	if e.model.Figures == nil || group.Size() == 1 {
		return nil
	}
	if err := e.shareTexts(ctx, group, e.extras); err != nil {
		return fmt.Errorf("gather extras of the shards: %w", err)
	}
	return nil
}

// shareTexts completes a list of which each entry is empty on all members but one.
func (e *Engine) shareTexts(ctx context.Context, group *allreduce.Group, texts []string) error {
	lengths := make([]int64, len(texts))
	for s, text := range texts {
		lengths[s] = int64(len(text))
	}
	lengths, err := sumChecked(ctx, group, e.step, lengthsBucket, lengths)
	if err != nil {
		return err
	}
	starts := make([]int64, len(lengths)+1) // in words
	for s, n := range lengths {
		starts[s+1] = starts[s] + (n+7)/8
	}
	words := make([]int64, starts[len(lengths)], starts[len(lengths)]+1)
	for s, text := range texts {
		copy(littleendian.Bytes(words[starts[s]:]), text)
	}
	if words, err = sumChecked(ctx, group, e.step, extrasBucket, words); err != nil {
		return err
	}
	for s, n := range lengths {
		texts[s] = string(littleendian.Bytes(words[starts[s]:])[:n])
	}
	return nil
}

// sumChecked returns the sum of words over the members, and fails if a word changes on its way: a
// further word makes the total of all words 0.
func sumChecked(
	ctx context.Context, group *allreduce.Group, step ringleader.Step, bucket uint32, words []int64,
) ([]int64, error) {
	words = append(words, -exact.SumInt64(words))
	if err := group.SumInt64(ctx, step, bucket, words); err != nil {
		return nil, err
	}
	if total := exact.SumInt64(words); total != 0 {
		return nil, fmt.Errorf("words changed on their way: they add up to %016x, want 0", uint64(total))
	}
	return words[:len(words)-1], nil
}

// Figures returns further points of the curves for the step that had this trailer, by name. Only
// the goroutine that trains calls it, before the next step.
func (e *Engine) Figures(tr *exact.Trailer) map[string]float64 {
	if e.model.Figures == nil {
		return nil
	}
	return e.model.Figures(e.extras, max(tr.ValidUsers(), 1))
}
