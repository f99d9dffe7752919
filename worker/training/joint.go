package training

import (
	"context"

	"github.com/ringleader-dev/ringleader"
)

// Encoder is implemented by the Gradients of a model whose loss sees the whole batch: see
// Model.Joint. A pass over the shards of a step then has three parts:
//
//  1. Each shard is encoded, and all workers get the encoded values of all shards.
//  2. One lane of each worker gets them by SetEncoded, and computes the joint loss as the Gradient
//     of one more shard, whose number is that of the job's shards. Its result has the loss and the
//     count of the step, and must be equal on all workers. Only one of them adds it to the sum.
//  3. The Gradient of each shard takes its slice of the joint loss's gradient back through the
//     encoder. The lane that has encoded a shard computes it, except in a verification.
type Encoder interface {
	// Encode returns what the joint loss needs of a shard, as any bytes.
	Encode(ctx context.Context, step ringleader.Step, s ringleader.Shard) (string, error)
	// SetEncoded takes the results of Encode, by shard.
	SetEncoded(encoded []string)
}
