package client

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/coordinator/release"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// checkVersion refuses a leader that is too old for this client, before the first call on a
// connection. Such a leader would ignore the fields of a request that it does not know, and carry
// out the rest. Workers lack the right to ask.
func (c *Client) checkVersion(ctx context.Context, addr string, conn *grpc.ClientConn) error {
	_, role := c.who.Owner()
	if role == identity.Worker || c.checked.Load() == conn {
		return nil
	}
	described, err := rpcpb.NewCoordinatorServiceClient(conn).Cluster(ctx, &rpcpb.ClusterRequest{})
	if err != nil {
		return explainError(err)
	}
	switch err := release.CheckCoordinator(addr, described.LogVersion); {
	case err == nil:
		c.checked.Store(conn)
		return nil
	case described.LeaderId != described.SelfId:
		return &redirect{to: described.LeaderAddress}
	default:
		return &answerError{status.New(codes.FailedPrecondition, err.Error()), err.Error()}
	}
}
