package coordinator

import (
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/release"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// tooOld is the release before the oldest one that may share a cluster with this build.
const tooOld = release.Oldest - 1

// startOldNode starts a node that says that it is of the release tooOld.
func (c *cluster) startOldNode(cfg Config) *Coordinator {
	cfg.logVersion = release.Oldest.LogVersion() - 1
	return c.startNodeWith(cfg)
}

func wantRefusal(t *testing.T, err error, process, remedy string) {
	t.Helper()
	named := process + " has version " + tooOld.String()
	if err == nil || !strings.Contains(err.Error(), named) || !strings.Contains(err.Error(), remedy) {
		t.Errorf("got %v; expected an error with %q and %q", err, named, remedy)
	}
}

func TestOldWorkerIsRefused(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		leader := c.waitForLeader()
		worker := c.newClient("w", identitytest.Worker(t, testKeys))
		defer worker.Close()
		attachment := worker.Attach(t.Context(), func() *rpcpb.Register {
			return &rpcpb.Register{
				Level: int32(tooOld), Version: tooOld.String(),
				WorkerId: "w", Incarnation: "1", Address: "w:1", Host: "w", Device: "cpu", NumericsClass: "k",
			}
		}, func() uint64 { return 1 })
		for range attachment.Events() {
		}
		wantRefusal(t, attachment.Err(), "worker w", "upgrade the worker")
		for w := range leader.fsm.View().Workers() {
			t.Errorf("the log has the worker %s", w.Id)
		}
	})
}

// TestOldLeaderIsRefused: a client submits nothing to it, and a new coordinator does not join it.
func TestOldLeaderIsRefused(t *testing.T) {
	testStoppedCluster(t, 1, func(*Config) {}, func(t *testing.T, c *cluster) {
		old := c.startOldNode(c.nodeConfig(c.peers[0]))
		c.waitForLeader()
		_, err := c.tool.Submit(t.Context(), &rpcpb.SubmitJobRequest{Spec: newSpec(t, nil)})
		wantRefusal(t, err, "coordinator "+old.Addr(), "stop all coordinators")

		cfg := c.nodeConfig("127.0.0.1:7009")
		cfg.Peers, cfg.Join = nil, c.peers
		joining, err := Start(cfg)
		if err != nil {
			t.Fatal(err)
		}
		<-joining.Done()
		wantRefusal(t, joining.Close(), "coordinator "+old.Addr(), "stop all coordinators")
		if members := old.node.Members(); len(members) != 1 {
			t.Errorf("the old cluster has the members %v", members)
		}
		for j := range old.fsm.View().Jobs() {
			t.Errorf("the old cluster has the job %s", j.Id)
		}
	})
}

// TestOldFollowerGetsNoEntry: the others carry on without it, and it catches up after its upgrade.
func TestOldFollowerGetsNoEntry(t *testing.T) {
	testCluster(t, 3, func(t *testing.T, c *cluster) {
		c.submitJob("before", newSpec(t, nil))
		c.waitForEqualReplicas()
		for _, addr := range c.peers {
			c.stopNode(addr)
		}
		c.startNode(c.peers[0])
		c.startNode(c.peers[1])
		c.waitForLeader()
		old := c.startOldNode(c.nodeConfig(c.peers[2]))
		later := c.submitJob("later", newSpec(t, nil))
		<-time.After(20 * time.Second)
		if old.fsm.View().Job(later.Id) != nil || old.Leading() {
			t.Error("the old coordinator takes part in the cluster")
		}
		wantRefusal(t, c.tool.AddCoordinator(t.Context(), old.node.ID(), old.Addr()), "coordinator "+old.Addr(), "same --data-dir")

		c.stopNode(c.peers[2])
		c.startNode(c.peers[2])
		c.waitForEqualReplicas()
		if c.nodes[c.peers[2]].fsm.View().Job(later.Id) == nil {
			t.Error("the upgraded coordinator lacks the job")
		}
	})
}
