package client

import (
	"context"
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// AreDifferentClusters reports whether a restore from a backup separates two coordinators.
func AreDifferentClusters(a, b *rpcpb.ClusterResponse) bool {
	return a.Member && b.Member && a.ClusterId != b.ClusterId
}

// ReportReplaced tells a coordinator of a restored cluster that the caller, a coordinator at the
// address own, still belongs to the cluster before.
func (c *Client) ReportReplaced(ctx context.Context, successor, own string) error {
	_, err := c.requestCluster(ctx, successor, &rpcpb.ClusterRequest{ReplacedAddress: own})
	return err
}

// DescribeReplaced continues a sentence about a coordinator whose cluster a restore has replaced.
// successor is the answer of the coordinator at addr, which belongs to the restored cluster.
func DescribeReplaced(addr string, successor *rpcpb.ClusterResponse) string {
	restored := time.UnixMilli(successor.RestoredMs).UTC().Format(time.DateTime)
	return fmt.Sprintf("belongs to a different cluster than %s, which was restored from a backup at %s UTC; "+
		"stop it, move its --data-dir aside, and start it again with --peers, so that it joins the restored cluster. "+
		"If the restore was a mistake, do that to %[1]s instead", addr, restored)
}
