package api

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestReplacedCoordinatorsAreNamed describes a restored cluster beside a machine that has returned.
func TestReplacedCoordinatorsAreNamed(t *testing.T) {
	members := []*rpcpb.CoordinatorInfo{{Id: "restored"}, {Id: "joined"}}
	rest, replaced := separateReplaced([]client.Description{
		{Address: "a:1", Err: errors.New("away")},
		{Address: "b:1", Cluster: &rpcpb.ClusterResponse{SelfId: "returned", Member: true}},
		{Address: "c:1", Cluster: &rpcpb.ClusterResponse{SelfId: "restored", Member: true, Coordinators: members, ClusterId: "new", RestoredMs: 5}},
		{Address: "d:1", Cluster: &rpcpb.ClusterResponse{SelfId: "joined", Member: true, Coordinators: members, ClusterId: "new", RestoredMs: 5}},
		{Address: "e:1", Cluster: &rpcpb.ClusterResponse{SelfId: "empty"}},
	})
	if len(rest) != 4 || len(replaced) != 1 {
		t.Fatalf("replaced: %+v; expected only b:1", replaced)
	}
	if c := replaced[0]; c.Address != "b:1" || c.State != "unknown" || !c.OtherCluster || !strings.Contains(c.Error, "different cluster than c:1") {
		t.Errorf("%+v", c)
	}
}
