package coordinator

import (
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func (c *cluster) wantDemand(labels map[string]string, limit *int32, want int) {
	c.t.Helper()
	got, err := c.tool.CountWanted(c.t.Context(), &rpcpb.GetDemandRequest{Device: "cpu", Label: labels, Max: limit})
	if err != nil || got != want {
		c.t.Fatalf("%d workers are wanted with %v (%v); want %d", got, labels, err, want)
	}
}

func (c *cluster) waitForReasonText(id, text string) {
	c.t.Helper()
	c.waitFor("a reason with "+text, func() bool { return strings.Contains(c.getJob(id).Reason, text) })
}

func TestDemandAddsUpThePools(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		a := map[string]string{"pool": "a"}
		b := map[string]string{"pool": "b"}
		two := new(int32(2))
		j := c.submitJob("", newSpec(t, workerRange(4, 4)))
		c.wantDemand(a, two, 0)
		c.waitForReasonText(j.Id, "can provide at most 2")
		c.wantDemand(b, two, 4)
		c.wantDemand(a, two, 4)
		c.wantDemand(b, new(int32(1)), 0)
		c.wantDemand(b, nil, 4)
		c.wantDemand(a, two, 4)

		c.stopNode(c.peers[0])
		c.startNode(c.peers[0])
		c.wantDemand(a, two, 4) // the new leader has yet to hear from the other pool
		<-time.After(2 * time.Minute)
		c.wantDemand(a, two, 0)
		c.startWorker("w0")
		c.startWorker("w1")
		c.waitForReasonText(j.Id, "2 of min 4")
		c.wantDemand(a, two, 4) // all four, since the pool's workers may be of another class
	})
}

func TestPoolsWithEqualNamesAddUp(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		east := map[string]string{"pool": "slurm", "pool-id": "east"}
		west := map[string]string{"pool": "slurm", "pool-id": "west"}
		two := new(int32(2))
		c.submitJob("", newSpec(t, workerRange(4, 4)))
		c.wantDemand(east, two, 0)
		c.wantDemand(west, two, 4)
		c.wantDemand(east, two, 4)
	})
}

func TestRefusalOutlivesItsWorker(t *testing.T) {
	for _, remedy := range []string{"retry", "set", "wait"} {
		testCluster(t, 1, func(t *testing.T, c *cluster) {
			limit := new(int32(8))
			j := c.submitJob("", newSpec(t, workerRange(1, 3)))
			c.wantDemand(nil, limit, 3)
			w := c.startWorker("w")
			w.reportLeft(w.waitForAssign(), -1, rpcpb.LeftReason_LEFT_REASON_OWN_FAULT, "w", "rows.npy is gone")
			c.waitForReasonText(j.Id, "next attempt")
			w.close()
			c.waitForReasonText(j.Id, "last refused by worker w: rows.npy is gone")
			c.wantDemand(nil, limit, 0)
			c.wantDemand(nil, nil, 3)
			var err error
			want := 3
			switch remedy {
			case "retry":
				_, err = c.tool.Retry(t.Context(), j.Id)
			case "set":
				_, err = c.tool.Change(t.Context(), j.Id, "how.priority=1")
			default:
				<-time.After(time.Minute)
				want = 1
			}
			if err != nil {
				t.Fatal(err)
			}
			c.wantDemand(nil, limit, want)
		})
	}
}
