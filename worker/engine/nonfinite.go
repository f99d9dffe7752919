package engine

import (
	"fmt"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// refusals has the buckets with the first elements of a gradient that could not be added: the first
// NaN, and the first one that is too large. The zero bucket stands for none.
type refusals struct{ nan, large bucket }

// addBucket takes the numbers of both kinds of elements in a bucket.
func (r *refusals) addBucket(b bucket, nan, large int64) {
	if nan > 0 && (r.nan.hi == 0 || b.lo < r.nan.lo) {
		r.nan = b
	}
	if large > 0 && (r.large.hi == 0 || b.lo < r.large.lo) {
		r.large = b
	}
}

// findNonFinite looks for the first tensors with an element that the lane could not add. With
// exponents, the first step of a job has such elements, so the search ends as early as it can.
func (l *lane) findNonFinite(e *Engine, res *shardResult) {
	res.nan = l.findTensor(e.model.Tensors, l.refused.nan, func(_ int, v float32) bool { return v != v })
	limit := e.sum.limits()
	res.overflow = l.findTensor(e.model.Tensors, l.refused.large, func(i int, v float32) bool {
		return v != 0 && max(v, -v) >= limit(i)
	})
}

// findTensor returns the index of the first tensor whose gradient has an element i within b with a
// value that is wanted, or -1. It copies the gradient to the host chunk by chunk.
func (l *lane) findTensor(tensors []training.Tensor, b bucket, wanted func(i int, v float32) bool) int {
	buffer := make([]float32, min(b.hi-b.lo, device.ChunkElements))
	for index, t := range tensors {
		for lo, end := max(t.Offset, b.lo), min(t.Offset+t.Len(), b.hi); lo < end; lo += len(buffer) {
			chunk := buffer[:min(len(buffer), end-lo)]
			device.Download(l.ops, chunk, l.grad.Slice(lo, lo+len(chunk)))
			for i, v := range chunk {
				if wanted(lo+i, v) {
					return index
				}
			}
		}
	}
	return -1
}

// describeNonFinite says in which shards a value was found, and in which tensor first. All members
// say the same, since all read the same trailer.
func describeNonFinite(value string, found []exact.Bad, tensors []training.Tensor, nameShard func(ringleader.Shard) string) string {
	first := found[0]
	var where []string
	if first.Loss {
		where = append(where, "the loss")
	}
	tensor := ""
	if first.Tensor >= 0 {
		where = append(where, "the gradient")
		tensor = ", first in tensor " + tensorName(tensors, first.Tensor)
	}
	text := fmt.Sprintf("%s in %s of %s%s", value, strings.Join(where, " and "), nameShard(first.Shard), tensor)
	if n := len(found) - 1; n > 0 {
		text += fmt.Sprintf(" (and in %d more shards)", n)
	}
	return text
}

// nameExamples ends an error about a shard with its examples, if the source knows them.
func (e *Engine) nameExamples(s ringleader.Shard) string {
	if e.model.NameExamples == nil || int(s) >= e.what.Shards { // that of a joint loss has none
		return ""
	}
	if names := e.model.NameExamples(e.step, s); names != "" {
		return fmt.Sprintf("; shard %d has the examples %s", s, names)
	}
	return ""
}

// tensorName returns the name of a tensor. The index may come from another member and be out of
// range.
func tensorName(tensors []training.Tensor, i int) string {
	if i >= len(tensors) {
		return fmt.Sprintf("%d of %d", i, len(tensors))
	}
	return tensors[i].Name
}
