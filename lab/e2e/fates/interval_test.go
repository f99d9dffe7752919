package fates

import (
	"slices"
	"testing"
	"time"
)

// TestCheckpointsByTime: a step takes a second. The step that is to be kept is stored too, and the
// time counts anew from there.
func TestCheckpointsByTime(t *testing.T) {
	testCluster(t, func(c *cluster) {
		for _, name := range []string{"w0", "w1"} {
			dev := c.openDevice()
			dev.pause.Store(int64(time.Second))
			c.startWorkerOn(dev, name)
		}
		j, _ := c.waitForSuccess(c.submitJob(2, "what.steps=40", "what.shards=2", "how.workers.max=2", "how.deadlines.hang=10s",
			"how.checkpoint.every=0", "how.checkpoint.interval=9500ms", "how.checkpoint.keep=40", "how.checkpoint.keep_every=25"))
		var steps []int64
		for _, k := range j.Checkpoints {
			steps = append(steps, k.Step)
		}
		if want := []int64{11, 21, 25, 35, 40}; !slices.Equal(steps, want) {
			t.Errorf("checkpoints of the steps %v, want %v", steps, want)
		}
	})
}
