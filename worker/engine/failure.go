package engine

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/training"
)

// maxFailure is the room for the text of a failure, in bytes.
const maxFailure = 2048

// shareFailure returns the error with which the job failed in a shard. The member that computed the
// shard tells the others, so that all return the same *training.JobError.
func (e *Engine) shareFailure(ctx context.Context, group *allreduce.Group, s ringleader.Shard) error {
	text := make([]byte, maxFailure)
	if failed := (*training.JobError)(nil); errors.As(e.failures[s], &failed) {
		copy(text, failed.Error())
	}
	words := make([]int64, maxFailure/8) // the other members add zeros
	for i := range words {
		words[i] = int64(binary.LittleEndian.Uint64(text[8*i:]))
	}
	if err := group.SumInt64(ctx, e.step, failureBucket, words); err != nil {
		return err
	}
	for i, w := range words {
		binary.LittleEndian.PutUint64(text[8*i:], uint64(w))
	}
	text = bytes.ToValidUTF8(bytes.TrimRight(text, "\x00"), nil) // the end may be cut
	return &training.JobError{Err: fmt.Errorf("step %d, %s: %s", e.step+1, e.nameShard(s), text)}
}
