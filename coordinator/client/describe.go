package client

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Description is the cluster as one coordinator sees it.
type Description struct {
	Address string                 // of the coordinator
	Cluster *rpcpb.ClusterResponse // nil if Err is set
	Err     error
}

// DescribeAll asks each known coordinator to describe the cluster, and then the coordinators that
// the answers name. DescribeAll also works without a leader. The result is sorted by address.
func (c *Client) DescribeAll(ctx context.Context) []Description {
	all := c.describeAt(ctx, c.addrs)
	if !slices.ContainsFunc(all, func(d Description) bool { return d.Err == nil }) {
		all = append(all, c.describeAt(ctx, c.listLearned())...)
	}
	for addrs := unaskedCoordinators(all); len(addrs) > 0; {
		all = append(all, c.describeAt(ctx, addrs)...)
		addrs = unaskedCoordinators(all)
	}
	c.describeHiddenLeader(ctx, all)
	slices.SortFunc(all, func(a, b Description) int { return strings.Compare(a.Address, b.Address) })
	return all
}

// describeHiddenLeader replaces the answer of a follower by the leader's, if the follower has
// answered at an address that stands for all coordinators, and the leader not at its own.
func (c *Client) describeHiddenLeader(ctx context.Context, all []Description) {
	leads := func(d Description) bool { return d.Err == nil && d.Cluster.LeaderId == d.Cluster.SelfId }
	i := slices.IndexFunc(all, func(d Description) bool {
		return d.Cluster.GetLeaderId() != "" &&
			!slices.ContainsFunc(d.Cluster.Coordinators, func(n *rpcpb.CoordinatorInfo) bool { return n.Address == d.Address })
	})
	if i < 0 || slices.ContainsFunc(all, leads) {
		return
	}
	if leader, err := c.Cluster(ctx); err == nil {
		all[i].Cluster = leader
	}
}

// describeAt asks some coordinators at the same time, because each may need the whole timeout.
func (c *Client) describeAt(ctx context.Context, addrs []string) []Description {
	list := make([]Description, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			r, err := c.ClusterAt(ctx, addr)
			list[i] = Description{addr, r, err}
		})
	}
	wg.Wait()
	return list
}

// unaskedCoordinators returns the coordinators that answers name and that are not among all.
func unaskedCoordinators(all []Description) (addrs []string) {
	for _, d := range all {
		named := slices.Clone(d.Cluster.GetReplaced())
		for _, n := range d.Cluster.GetCoordinators() {
			named = append(named, n.Address)
		}
		for _, addr := range named {
			asked := slices.ContainsFunc(all, func(d Description) bool { return d.Address == addr })
			if !asked && !slices.Contains(addrs, addr) {
				addrs = append(addrs, addr)
			}
		}
	}
	return addrs
}
