package coordinator

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A worker, a client that calls, and a client that only watches outlive all their coordinators.
func TestCallersLearnTheMembers(t *testing.T) {
	testCluster(t, 3, func(t *testing.T, c *cluster) {
		w := c.startWorker("w")
		j := c.submitJob("", newSpec(t, workerRange(2, 2)))
		watcher := c.newClient("watcher", identitytest.Admin(t, testKeys))
		defer watcher.Close()
		watched := make(chan error, 1)
		go func() { watched <- watcher.Watch(t.Context(), j.Id, func(*rpcpb.JobInfo) error { return nil }) }()
		for i, old := range c.peers {
			c.joinNode(fmt.Sprint("127.0.0.1:", 8000+i))
			c.waitForVotes(3, 4)
			<-time.After(client.WatchInterval)
			c.stopNode(old)
			if err := c.tool.RemoveCoordinator(t.Context(), old); err != nil {
				t.Fatal(err)
			}
			c.waitForVotes(3, 3)
			c.waitForEqualReplicas()
		}
		c.net.Cut(c.waitForLeader().Addr(), true)
		c.controlJob(j.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
		if err := <-watched; err != nil {
			t.Error(err)
		}
		c.submitJob("", newSpec(t, nil))
		w.waitForAssign()
	})
}

func TestLearnedAddressIsOnlyAHint(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		const sameKey, otherKey, nobody = "127.0.0.1:8000", "127.0.0.1:8001", "127.0.0.1:8002"
		for addr, keys := range map[string]*identity.Keyring{sameKey: testKeys, otherKey: identity.New()} {
			cfg := c.nodeConfig(addr)
			cfg.Peers = nil
			cfg.Keys = keys
			c.startNodeWith(cfg)
		}
		for _, x := range []struct{ configured, learned, want string }{
			{c.peers[0], sameKey, c.peers[0]}, {nobody, sameKey, sameKey}, {nobody, otherKey, ""},
		} {
			options := client.Options{Dialer: c.net.Dialer("caller"), Learned: []string{"nonsense", x.learned}}
			cl, err := client.Dial([]string{x.configured}, identitytest.Admin(t, testKeys), options)
			if err != nil {
				t.Fatal(err)
			}
			info, err := cl.Cluster(t.Context())
			err = errors.Join(err, cl.Close())
			if info.GetLeaderAddress() != x.want {
				t.Errorf("%+v: reached %q: %v", x, info.GetLeaderAddress(), err)
			}
		}
	})
}

func TestWorkerThatLeftIsNotLost(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		killed := c.startWorker("killed")
		stopped := c.startWorker("stopped")
		j := c.submitJob("", newSpec(t, workerRange(3, 3)))
		c.waitForReasonText(j.Id, "2 of min 3")
		killed.kill()
		stopped.close()
		c.waitFor("only the stopped worker has left", func() bool {
			info, err := c.tool.Cluster(t.Context())
			return err == nil && !slices.ContainsFunc(info.Workers, func(w *rpcpb.WorkerInfo) bool {
				return w.Attached || w.Left != (w.Id == "stopped")
			})
		})
	})
}
