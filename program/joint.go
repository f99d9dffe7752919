package program

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// jointLoss is what passes between the three parts of a step with encode and joint_loss: see
// training.Encoder. The trainer orders the parts, so it needs no lock. Only Python reads the bytes.
type jointLoss struct {
	encoded []string // by shard
	buffers string   // that joint_loss has written, for the update
	slices  []string // by shard: the gradient of the encoded values
}

// prepareShard returns the request for an operation on a shard, or nil if it has no examples.
func (s *Source) prepareShard(ctx context.Context, op shardOp, step ringleader.Step, shard ringleader.Shard) (*pyproc.ShardRequest, error) {
	p := s.program
	if w := &p.options.What; int(shard) == w.Shards {
		request := newShardRequest(w, step, shard, []int{})
		request.Joint, request.Repeated, request.Parts = true, p.isChecked(step), s.joint.encoded
		return &request, nil
	}
	indices, isLast, err := s.drawShard(ctx, step, shard)
	if err != nil || len(indices) == 0 {
		return nil, err
	}
	request := p.trainingRequest(step, shard, indices)
	// The last step of a stream is not known before. A GPU repeats shards only with the update.
	request.Repeated = request.Repeated || isLast && request.OwnsBuffers && p.options.isOnHost()
	switch {
	case op == opEncode:
		request.Keep, request.Repeated = !p.options.Recompute, false
	case p.Joint && s.joint.slices == nil:
		return nil, fmt.Errorf("the joint loss of step %d is missing", step+1)
	case p.Joint:
		request.Parts = s.joint.slices[shard : shard+1]
	}
	return &request, nil
}

// finishShard returns the result of a gradient, and keeps what the joint loss has left.
func (s *Source) finishShard(request *pyproc.ShardRequest, answer shardAnswer) (training.Result, error) {
	if request.Joint {
		if n := len(answer.Parts); n != 2+len(s.joint.encoded) {
			return training.Result{}, fmt.Errorf("read the program's joint loss: it has %d parts for %d shards", n, len(s.joint.encoded))
		}
		if s.joint.slices == nil { // other lanes may read them while the loss is computed again
			s.joint.buffers, s.joint.slices = answer.Parts[1], answer.Parts[2:]
		}
	}
	return answer.result(request.Indices, ringleader.Step(request.Step)), nil
}

var _ training.Encoder = (*gradients)(nil)

// Encode implements training.Encoder.
func (g *gradients) Encode(ctx context.Context, step ringleader.Step, s ringleader.Shard) (string, error) {
	_, answer, err := g.askShard(ctx, opEncode, step, s, nil)
	return answer.FirstPart(), err
}

// SetEncoded implements training.Encoder.
func (g *gradients) SetEncoded(encoded []string) { g.source.joint = jointLoss{encoded: encoded} }
