package client

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// CountWanted returns how many workers of a kind the jobs could use, including busy ones. It fails
// without a leader, and with codes.FailedPrecondition if the leader is older than version 0.9.
func (c *Client) CountWanted(ctx context.Context, kind *rpcpb.GetDemandRequest) (int, error) {
	out, err := callService(ctx, c, "count wanted workers",
		func(ctx context.Context, conn *grpc.ClientConn, o grpc.CallOption) (*rpcpb.GetDemandResponse, error) {
			out, err := rpcpb.NewDemandServiceClient(conn).GetDemand(ctx, kind, o)
			if status.Code(err) != codes.Unimplemented {
				return out, err
			}
			// An older follower names the leader only in its answer to a method that it knows.
			if _, err := rpcpb.NewCoordinatorServiceClient(conn).ListQueues(ctx, &rpcpb.ListQueuesRequest{}, o); err != nil {
				return nil, err
			}
			return nil, status.Error(codes.FailedPrecondition, "the leader is older than version 0.9; upgrade the coordinators")
		})
	return int(out.GetWanted()), err
}
