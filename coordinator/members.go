package coordinator

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/ringleader-dev/ringleader/coordinator/client"
)

// listMemberAddresses returns the addresses that workers and clients learn from the leader.
func (c *Coordinator) listMemberAddresses() (addresses []string) {
	for _, n := range c.members() {
		addresses = append(addresses, string(n.Address))
	}
	return addresses
}

// announceMembers adds the coordinators' addresses to each answer of the leader. That includes
// refusals, which are all that a new coordinator hears until it gets its vote. Streams carry the
// addresses in their messages instead.
func (c *Coordinator) announceMembers(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	answer, err := handle(ctx, req)
	if c.Leading() {
		// SetTrailer fails only outside of a call.
		_ = grpc.SetTrailer(ctx, metadata.MD{client.MembersTrailer: c.listMemberAddresses()})
	}
	return answer, err
}
