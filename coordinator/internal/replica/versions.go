package replica

import (
	"context"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/coordinator/release"
)

// A coordinator from before release.Oldest would ignore entries that leaders now propose without
// asking, and its state would differ for ever. Three rules keep it out of the cluster:
//
//   - No node opens a Raft connection to it. It gets neither entries nor requests for its vote, so
//     its log falls behind with a new leader's first entry, and it can win no election.
//   - No leader admits it, and no node founds a cluster with it.
//   - If it leads, the cluster has not been upgraded, and a new node stops with an error.
//
// An old follower stops nobody, so a machine that returns with an old binary causes no outage.

// checkVersion returns an error unless the node with an id is recent enough. A node never goes
// back to an older release, so it is asked only once.
func (s streams) checkVersion(ctx context.Context, id, addr string) error {
	if _, isKnown := s.checked.Load(id); isKnown {
		return nil
	}
	// A lasting connection would refuse calls for a while after the node was down.
	ask, err := client.Dial([]string{addr}, s.who, client.Options{Dialer: s.dial})
	if err != nil {
		return err
	}
	defer ask.Close()
	described, err := ask.ClusterAt(ctx, addr)
	if err != nil {
		return err
	}
	if err := release.CheckCoordinator(addr, described.LogVersion); err != nil {
		return err
	}
	s.checked.Store(described.SelfId, true)
	return nil
}

// oldLeadersEvery is how often a node of a cluster that is not upgraded yet looks for its leader.
const oldLeadersEvery = time.Second

// refuseOldLeaders stops the node if a coordinator that is too old leads its cluster, or the one
// that it wants to join. That is impossible once the log has an entry of a recent leader.
func (n *Node) refuseOldLeaders() {
	for n.View().LogVersion() < release.Oldest.LogVersion() {
		for _, addr := range n.otherAddresses() {
			other, err := n.ask.ClusterAt(n.ctx, addr)
			if err != nil || other.LeaderId != other.SelfId {
				continue
			}
			if err := release.CheckCoordinator(addr, other.LogVersion); err != nil {
				n.cfg.Fatal(err)
				return
			}
		}
		select {
		case <-n.ctx.Done():
			return
		case <-time.After(oldLeadersEvery):
		}
	}
}
