package worker

import (
	"context"
	"io"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// frameBytes is the size of the frames of a packed state, but for the last one.
const frameBytes = 4 * frameWords

// sendPacked is sendState for a state that a program keeps. The whole state comes from one member.
func sendPacked(ctx context.Context, l allreduce.Link, r *replica, tag allreduce.Tag) error {
	header, content, err := r.PackState(tag.Step)
	if err != nil {
		return err
	}
	tag.Chunk++
	if err := sendMessage(ctx, l, tag, &rpcpb.FetchStateResponse{Header: header}); err != nil {
		return err
	}
	buffer := make([]byte, frameBytes)
	for rest := header.PackedBytes + header.Exponents; rest > 0; rest -= min(rest, frameBytes) {
		frame := buffer[:min(rest, frameBytes)]
		if _, err := io.ReadFull(content, frame); err != nil {
			return err
		}
		tag.Chunk++
		if err := sendFrame(ctx, l, tag, frame); err != nil {
			return err
		}
	}
	return nil
}

// receivePacked receives the frames after the header, and makes them the replica's state.
func (s *stateFetcher) receivePacked(
	ctx context.Context, l allreduce.Link, tag allreduce.Tag, h *rpcpb.StateHeader, step ringleader.Step,
) error {
	rest := h.PackedBytes + h.Exponents
	return s.replica.UnpackState(h, &chunkReader{next: func() ([]byte, error) {
		if rest == 0 {
			return nil, io.EOF
		}
		f, err := l.Recv(ctx)
		if err != nil {
			return nil, err
		}
		n := min(rest, frameBytes)
		tag.Chunk, rest = tag.Chunk+1, rest-n
		s.heartbeat.Add(1)
		if err := f.Check(tag, int(n)); err != nil {
			return nil, err
		}
		return slices.Concat(f.Payload...), nil
	}}, step)
}

// chunkReader reads the chunks that next returns, one after the other.
type chunkReader struct {
	next  func() ([]byte, error)
	chunk []byte
}

func (r *chunkReader) Read(p []byte) (n int, err error) {
	if len(r.chunk) == 0 {
		r.chunk, err = r.next()
	}
	n = copy(p, r.chunk)
	r.chunk = r.chunk[n:]
	return n, err
}
