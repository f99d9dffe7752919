package client

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// ReportDrained tells the leader that a drained worker waits, and reports whether it may attach.
func (c *Client) ReportDrained(ctx context.Context, worker *rpcpb.WorkerInfo) (undrained bool, err error) {
	out, err := callService(ctx, c, "report drained worker",
		func(ctx context.Context, conn *grpc.ClientConn, o grpc.CallOption) (*rpcpb.ReportDrainedResponse, error) {
			return rpcpb.NewDrainServiceClient(conn).ReportDrained(ctx, &rpcpb.ReportDrainedRequest{Worker: worker}, o)
		})
	return out.GetUndrained(), err
}

// Undrain lets a drained worker that waits work again, and reports whether it has attached. A
// change of leader may lose the request, so callers repeat it until then.
func (c *Client) Undrain(ctx context.Context, worker string) (attached bool, err error) {
	// The next call then begins at the leader. Followers of an earlier version could not name it.
	if _, err := c.Cluster(ctx); err != nil {
		return false, err
	}
	out, err := callService(ctx, c, "undrain worker "+worker,
		func(ctx context.Context, conn *grpc.ClientConn, o grpc.CallOption) (*rpcpb.UndrainWorkerResponse, error) {
			out, err := rpcpb.NewDrainServiceClient(conn).UndrainWorker(ctx, &rpcpb.UndrainWorkerRequest{Id: worker}, o)
			if status.Code(err) == codes.Unimplemented {
				err = status.Error(codes.FailedPrecondition, "the leader is of a version that cannot do this; "+
					`upgrade the coordinators, or remove the file "drained" in the worker's --dir`)
			}
			return out, err
		})
	return out.GetAttached(), err
}
