package coordinator

import (
	"errors"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A restore begins a new cluster, often at the addresses of the old one. Machines that return with
// their old directories may even elect a leader. Neither cluster admits the other's nodes, and both
// warn. Neither stops by itself, because only the operator knows whether the restore was a mistake.

var errOtherCluster = errors.New("it belongs to a different cluster than this leader, because one of them was restored from a backup")

// otherClustersEvery is how often a node asks its configured peers for their cluster.
const otherClustersEvery = 10 * time.Second

// describeSelf returns this node's answer to the method Cluster.
func (c *Coordinator) describeSelf() *rpcpb.ClusterResponse {
	own, _ := (&service{c: c}).Cluster(c.ctx, nil) // it never fails
	return own
}

// watchOtherClusters warns once of each configured peer that belongs to a different cluster, until
// the node stops.
func (c *Coordinator) watchOtherClusters() {
	warned := map[string]bool{} // by id
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-time.After(otherClustersEvery):
		}
		for _, addr := range slices.Concat(c.cfg.Peers, c.cfg.Join) {
			if addr == c.addr {
				continue
			}
			other, err := c.ask.ClusterAt(c.ctx, addr)
			if err != nil || warned[other.SelfId] {
				continue
			}
			own := c.describeSelf()
			if !client.AreDifferentClusters(own, other) {
				continue
			}
			warned[other.SelfId] = true
			if own.RestoredMs > other.RestoredMs {
				c.cfg.Log.Warn("coordinator " + addr + " " + client.DescribeReplaced(c.addr, own))
			} else {
				c.cfg.Log.Warn("this coordinator " + client.DescribeReplaced(addr, other))
			}
		}
	}
}
