package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// BackUp returns a consistent copy of the replicated state, from which a new cluster can be made.
// The copy may be large, so it may take any time, unless the leader is silent for Options.Attempt.
func (c *Client) BackUp(ctx context.Context) ([]byte, error) {
	leader, err := c.reachLeader(ctx)
	if err != nil {
		return nil, fmt.Errorf("back up the state: %w", err)
	}
	copied, err := c.backUpAt(ctx, leader)
	if err != nil {
		return nil, fmt.Errorf("back up the state from %s: %w", leader, err)
	}
	return copied, nil
}

func (c *Client) backUpAt(ctx context.Context, addr string) (copied []byte, err error) {
	conn, err := c.connectionTo(addr)
	if err != nil {
		return nil, err
	}
	ctx, silence, stop := boundSilence(ctx, c.o.Attempt)
	defer stop()
	stream, err := rpcpb.NewCoordinatorServiceClient(conn).BackUp(ctx, &rpcpb.BackUpRequest{})
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), explainError(err))
	}
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return copied, nil
		}
		if err != nil {
			return nil, cmp.Or(context.Cause(ctx), readAnswer(err, stream.Trailer()))
		}
		copied = append(copied, part.Data...)
		silence.Reset(c.o.Attempt)
	}
}
