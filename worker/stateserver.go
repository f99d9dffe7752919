package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// frameWords is the number of words in a frame. Large frames cost fewer round trips. A frame should
// also fit in a core's cache, since it is read several times.
const frameWords = 1 << 17

// stateServer sends the state of this worker to joining workers.
type stateServer struct {
	rpcpb.UnimplementedPeerServiceServer
	agent *agent
}

// FetchState implements the service.
func (s *stateServer) FetchState(
	stream grpc.BidiStreamingServer[rpcpb.FetchStateRequest, rpcpb.FetchStateResponse],
) error {
	return s.agent.links.ServeTransfer(stream, func(ctx context.Context, l allreduce.Link) error {
		req, tag, err := receiveRequest(ctx, l)
		if err == nil {
			err = s.sendState(ctx, l, req, tag)
		}
		if err != nil {
			// No member is to blame: the caller's generation is over, or this worker's has not
			// begun.
			err = &allreduce.Fault{How: fmt.Sprintf("worker %s, job %s", s.agent.cfg.ID, req.GetJobId()), Err: err}
		}
		return err
	})
}

func receiveRequest(ctx context.Context, l allreduce.Link) (*rpcpb.FetchStateRequest, allreduce.Tag, error) {
	f, err := l.Recv(ctx)
	if err != nil {
		return nil, allreduce.Tag{}, err
	}
	req, err := decodeMessage(f, f.Tag, &rpcpb.FetchStateRequest{})
	if err == nil && (f.Tag.Job != jobTag(req.JobId) || int64(f.Tag.Step) != req.Step) {
		err = fmt.Errorf("frame of %s asks for the state of job %s at step %d", f.Tag, req.JobId, req.Step)
	}
	return req, f.Tag, err
}

// sendState answers a request with frames that have the request's tag and count from chunk 1. It
// fails, also in the middle, if the state is at another step than the requested one.
func (s *stateServer) sendState(
	ctx context.Context, l allreduce.Link, req *rpcpb.FetchStateRequest, tag allreduce.Tag,
) error {
	r := s.agent.replicaOf(req.JobId)
	if r == nil {
		return errors.New("this worker holds no state of the job")
	}
	if r.IsKept() {
		return sendPacked(ctx, l, r, tag)
	}
	if n := uint64(r.StateWords()); req.First >= n || req.Count > n-req.First {
		return fmt.Errorf("words %d to %d of a state that has %d", req.First, req.First+req.Count, n)
	}
	step := ringleader.Step(req.Step)
	header, err := r.StateHeader(step)
	if err != nil {
		return err
	}
	tag.Chunk++
	if err := sendMessage(ctx, l, tag, &rpcpb.FetchStateResponse{Header: header}); err != nil {
		return err
	}
	buf := make([]float32, min(frameWords, req.Count))
	for at, end := req.First, req.First+req.Count; at < end; at += frameWords {
		words := buf[:min(frameWords, end-at)]
		if err := r.ReadWords(step, int(at), words); err != nil {
			return err
		}
		tag.Chunk++
		if err := sendFrame(ctx, l, tag, littleendian.Bytes(words)); err != nil {
			return err
		}
	}
	return nil
}

func sendFrame(ctx context.Context, l allreduce.Link, tag allreduce.Tag, payload []byte) error {
	return l.Send(ctx, &allreduce.Frame{Tag: tag, Payload: allreduce.Payload{payload}})
}

func sendMessage(ctx context.Context, l allreduce.Link, tag allreduce.Tag, m proto.Message) error {
	data, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	return sendFrame(ctx, l, tag, data)
}

// decodeMessage decodes the message in a frame that must have the given tag.
func decodeMessage[M proto.Message](f *allreduce.Frame, due allreduce.Tag, into M) (M, error) {
	if err := f.Check(due, f.Payload.Len()); err != nil {
		return into, err
	}
	return into, proto.Unmarshal(slices.Concat(f.Payload...), into)
}
