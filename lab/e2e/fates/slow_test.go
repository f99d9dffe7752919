package fates

import (
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestSlowWorker: the history says once that a member delays the others, and once that it has
// recovered. The gang stays as it is.
func TestSlowWorker(t *testing.T) {
	testCluster(t, func(c *cluster) {
		const recovers = 30
		var ws []*process
		for _, name := range []string{"w0", "w1", "w2"} {
			dev := c.openDevice()
			dev.pause.Store(int64(100 * time.Millisecond))
			ws = append(ws, c.startWorkerOn(dev, name, recovers))
		}
		slow := &c.devices[1].pause
		slow.Store(int64(400 * time.Millisecond))
		j := c.submitJob(3, "what.steps=120", "how.checkpoint.every=120")
		c.waitAtStep(recovers, ws...)
		slow.Store(int64(100 * time.Millisecond))
		c.resumeFrom(recovers, ws...)
		j = c.waitForState(j, rpcpb.JobState_JOB_STATE_SUCCEEDED)
		c.checkHistory(j, "worker w1 on w1 is slow at step 23: 0.4 s a shard, others 0.1 s", "worker w1 is as fast as the others again at step ")
		if text := eventsOf(j); strings.Count(text, "slow") != 1 || strings.Count(text, "as fast as") != 1 {
			t.Errorf("want one event of each kind:\n%s", text)
		}
		if len(j.Generations) != 1 {
			t.Errorf("generations %v: want one", j.Generations)
		}
	})
}
