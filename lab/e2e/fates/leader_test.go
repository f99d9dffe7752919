package fates

import "testing"

// TestLeaderLosesPower cuts off the leading coordinator while a job trains. Before that a worker
// loses its power, and later another one joins.
func TestLeaderLosesPower(t *testing.T) {
	want := undisturbedDigest(t)
	testClusterOf(t, []string{"127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"}, func(c *cluster) {
		ws := c.startWorkers([]string{"w0", "w1", "w2"}, 2, 5, 7)
		j := c.submitJob(3)
		c.waitAtStep(2, ws...)
		c.cutPower(ws[1])
		survivors := []*process{ws[0], ws[2]}
		c.resumeFrom(2, survivors...)

		c.waitAtStep(5, survivors...)
		for i, node := range c.nodes {
			if node.Leading() {
				c.net.Cut(c.peers[i], true)
			}
		}
		c.startWorker("w3")
		c.resumeWithJoiner(5, 7, survivors...)
		j, got := c.waitForSuccess(j)
		if got != want {
			t.Errorf("state digest %s, undisturbed %s; history:\n%s", got, want, eventsOf(j))
		}
		c.checkHistory(j, "joined: w3")
	})
}
