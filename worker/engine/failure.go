package engine

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// maxFailure is the room for the text of a failure, in bytes.
const maxFailure = 2048

// shareFailure returns the error with which the job failed in a shard. The member that computed the
// shard tells the others, so that all return the same *training.JobError.
func (e *Engine) shareFailure(ctx context.Context, group *allreduce.Group, s ringleader.Shard) error {
	own := ""
	if failed := (*training.JobError)(nil); errors.As(e.failures[s], &failed) {
		own = failed.Error()
	}
	text, err := shareText(ctx, group, e.step, failureBucket, own)
	if err != nil {
		return err
	}
	return &training.JobError{Err: fmt.Errorf("step %d, %s: %s", e.step+1, e.nameShard(s), text)}
}

// shareText returns the text of the one member whose own is not empty.
func shareText(ctx context.Context, group *allreduce.Group, step ringleader.Step, bucket uint32, own string) (string, error) {
	text := make([]byte, maxFailure)
	copy(text, own)
	words := make([]int64, maxFailure/8) // the other members add zeros
	for i := range words {
		words[i] = int64(binary.LittleEndian.Uint64(text[8*i:]))
	}
	if err := group.SumInt64(ctx, step, bucket, words); err != nil {
		return "", err
	}
	for i, w := range words {
		binary.LittleEndian.PutUint64(text[8*i:], uint64(w))
	}
	return string(bytes.ToValidUTF8(bytes.TrimRight(text, "\x00"), nil)), nil // the end may be cut
}
