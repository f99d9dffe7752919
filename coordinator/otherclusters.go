package coordinator

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A restore begins a new cluster, often at the addresses of the old one. Machines that return with
// their old directories may even elect a leader. Neither cluster admits the other's nodes, and both
// warn. Neither stops by itself, because only the operator knows whether the restore was a mistake.

var errOtherCluster = errors.New("it belongs to a different cluster than this leader, because one of them was restored from a backup")

// otherClustersEvery is how often a node asks the coordinators that it knows for their cluster.
const otherClustersEvery = 10 * time.Second

// describeSelf returns this node's answer to the method Cluster.
func (c *Coordinator) describeSelf() *rpcpb.ClusterResponse {
	own, _ := (&service{c: c}).Cluster(c.ctx, nil) // it never fails
	return own
}

// watchOtherClusters warns once of each coordinator that belongs to a different cluster, until the
// node stops. A backup does not name the old members, so these report to the restored cluster.
func (c *Coordinator) watchOtherClusters() {
	warned := map[string]bool{} // by id
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-time.After(otherClustersEvery):
		}
		for _, other := range c.findOtherClusters(c.ctx) {
			if other.isSuccessor {
				_ = c.ask.ReportReplaced(c.ctx, other.addr, c.addr) // the next round reports again
			}
			if !warned[other.id] {
				warned[other.id] = true
				c.cfg.Log.Warn(other.warning)
			}
		}
	}
}

// foreignNode is a coordinator that a restore separates from this node's cluster.
type foreignNode struct {
	id, addr    string
	isSuccessor bool // its cluster was restored later
	warning     string
}

// findOtherClusters returns the foreign nodes among the coordinators that this node knows of.
func (c *Coordinator) findOtherClusters(ctx context.Context) (found []foreignNode) {
	known := slices.Concat(c.otherAddresses(), c.replaced.listRecent())
	answers := make([]*rpcpb.ClusterResponse, len(known))
	var calls sync.WaitGroup
	for i, addr := range known {
		calls.Go(func() { answers[i], _ = c.ask.ClusterAt(ctx, addr) }) // nil if it is silent
	}
	calls.Wait()
	own := c.describeSelf()
	for i, other := range answers {
		if other == nil || !client.AreDifferentClusters(own, other) {
			continue
		}
		n := foreignNode{id: other.SelfId, addr: known[i], isSuccessor: own.RestoredMs < other.RestoredMs}
		n.warning = "coordinator " + n.addr + " " + client.DescribeReplaced(c.addr, own)
		if n.isSuccessor {
			n.warning = "this coordinator " + client.DescribeReplaced(n.addr, other)
		}
		found = append(found, n)
	}
	return found
}

// refuseIfReplaced returns an error if a restored cluster answers. It may have jobs that need the
// files which this cluster is about to delete.
func (c *Coordinator) refuseIfReplaced(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, versionLimit)
	defer cancel()
	for _, other := range c.findOtherClusters(ctx) {
		if other.isSuccessor {
			return errors.New(other.warning)
		}
	}
	return nil
}

// describeLineage returns the lineage of a cluster, or nil if the cluster has no id yet.
func describeLineage(v state.View) *rpcpb.Lineage {
	if v.ClusterID() == "" {
		return nil
	}
	return &rpcpb.Lineage{Id: v.ClusterID(), Predecessors: v.LastRestore().GetPredecessors()}
}

// replacedNodes has the coordinators that have reported that this cluster has replaced theirs.
type replacedNodes struct {
	mu       sync.Mutex
	reported map[string]time.Time // by address
}

// recordReplaced records the report of a coordinator. It ignores all other callers, because clients
// dial these addresses.
func (c *Coordinator) recordReplaced(call context.Context, addr string) {
	if addr == "" || identity.CallerOf(call).Role != identity.Coordinator {
		return
	}
	c.replaced.mu.Lock()
	defer c.replaced.mu.Unlock()
	if c.replaced.reported == nil {
		c.replaced.reported = map[string]time.Time{}
	}
	c.replaced.reported[addr] = time.Now()
}

// listRecent returns the sorted addresses of the coordinators that have reported recently.
func (r *replacedNodes) listRecent() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.reported, func(_ string, at time.Time) bool { return time.Since(at) > 3*otherClustersEvery })
	return slices.Sorted(maps.Keys(r.reported))
}
