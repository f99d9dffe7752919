package client

import (
	"context"
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/release"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Cluster names the coordinators b:1, c:1 and the unreachable x:1.
func (n *fakeCoordinator) Cluster(context.Context, *rpcpb.ClusterRequest) (*rpcpb.ClusterResponse, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	out := &rpcpb.ClusterResponse{SelfId: n.name, LeaderAddress: n.names, Coordinators: []*rpcpb.CoordinatorInfo{{Address: "b:1"}, {Address: "c:1"}, {Address: "x:1"}}}
	out.LogVersion = release.Own.LogVersion()
	if n.leads {
		out.LeaderId, out.LeaderAddress = n.name, n.name
	}
	return out, nil
}

func TestDescribeAll(t *testing.T) {
	testCoordinators(t, func(t *testing.T, _, _, _ *fakeCoordinator, cl *Client) {
		cl.addrs = []string{"b:1"}
		all := cl.DescribeAll(t.Context())
		if len(all) != 3 {
			t.Fatalf("%d answers, want those of b:1, c:1 and x:1", len(all))
		}
		if len(cl.conns) != 3 { // a closed connection would end a call that runs at the same time
			t.Errorf("%d connections are open, want 3", len(cl.conns))
		}
		for i, addr := range []string{"b:1", "c:1"} {
			if d := all[i]; d.Address != addr || d.Cluster.GetSelfId() != addr || d.Err != nil {
				t.Errorf("answer %d is %+v, want that of %s", i, d, addr)
			}
		}
		if d := all[2]; d.Address != "x:1" || d.Cluster != nil || d.Err == nil {
			t.Errorf("x:1 is unreachable, but its answer is %+v", d)
		}
	})
}
