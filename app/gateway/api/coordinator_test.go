package api

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/coordinator/release"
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

func TestOldCoordinatorIsNamed(t *testing.T) {
	all := []client.Description{
		{Address: "a:1", Cluster: &rpcpb.ClusterResponse{SelfId: "a", LeaderId: "a", LogVersion: release.Oldest.LogVersion()}},
		{Address: "b:1", Cluster: &rpcpb.ClusterResponse{SelfId: "b", LogVersion: release.Oldest.LogVersion() - 1}},
	}
	if text := describeDifferences(all, all[0]); text != "" {
		t.Errorf("the oldest supported release: %s", text)
	}
	if text, want := describeDifferences(all, all[1]), "has version "+(release.Oldest-1).String(); !strings.Contains(text, want) {
		t.Errorf("the release before it: %q, expected %q", text, want)
	}
}
