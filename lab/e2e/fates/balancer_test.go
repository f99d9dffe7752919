package fates

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/worker"
)

// TestOneAddressForAllCoordinators: workers and tools reach only a load balancer, which gives each
// connection to the next coordinator.
func TestOneAddressForAllCoordinators(t *testing.T) {
	front := []string{"front:1"}
	testClusterOf(t, []string{"127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"}, func(c *cluster) {
		balance := func(dial dialer, first int) dialer {
			var turn atomic.Int64
			return func(ctx context.Context, address string) (net.Conn, error) {
				if slices.Contains(c.peers, address) {
					<-ctx.Done() // a firewall drops the packets
					return nil, ctx.Err()
				} else if address == front[0] {
					address = c.peers[(first+int(turn.Add(1)))%len(c.peers)]
				}
				return dial(ctx, address)
			}
		}
		c.countAttached() // waits for a leader
		for first := range c.peers {
			c.configure = func(cfg *worker.Config) { cfg.Coordinators, cfg.Dial = front, balance(cfg.Dial, first) }
			c.startWorker(fmt.Sprint("w", first))
			tool, err := client.Dial(front, identitytest.Admin(t, c.keys), client.Options{Dialer: balance(c.net.Dialer("tool"), first)})
			if err != nil {
				c.Fatal(err)
			}
			defer tool.Close()
			leads := func(d client.Description) bool { return d.Err == nil && d.Cluster.LeaderId == d.Cluster.SelfId }
			if all := tool.DescribeAll(c.Context()); !slices.ContainsFunc(all, leads) {
				c.Errorf("no leader among %v", all)
			}
			if _, err := tool.BackUp(c.Context()); err != nil {
				c.Error(err)
			}
		}
		c.waitForSuccess(c.submitJob(3, "what.steps=1"))
	})
}
