package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// voteLimit is how long coordinator remove waits until a new member has its vote.
const voteLimit = 30 * time.Second

// awaitVotes waits until it is safe to stop the next coordinator. It only warns if that takes too
// long, because the removal itself has succeeded.
func awaitVotes(ctx context.Context, cl *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, voteLimit)
	defer cancel()
	for !hasSettledVotes(ctx, cl) {
		select {
		case <-ctx.Done():
			fmt.Fprintln(stderr, `ringleader: warning: a coordinator may still lack its vote; stop no other one until "coordinator list" shows that it follows`)
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// hasSettledVotes reports whether no member is due to get a vote, and all members that answer know
// who votes.
func hasSettledVotes(ctx context.Context, cl *client.Client) bool {
	leader, err := cl.Cluster(ctx)
	if err != nil {
		return false
	}
	voters := 0
	for _, n := range leader.Coordinators {
		if n.Voter {
			voters++
		}
	}
	if voters%2 == 0 && voters < len(leader.Coordinators) {
		return false
	}
	isSame := func(a, b *rpcpb.CoordinatorInfo) bool { return proto.Equal(a, b) }
	for _, n := range leader.Coordinators {
		own, err := cl.ClusterAt(ctx, n.Address)
		if err == nil && !slices.EqualFunc(own.Coordinators, leader.Coordinators, isSame) {
			return false
		}
	}
	return ctx.Err() == nil
}
