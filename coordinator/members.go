package coordinator

import (
	"context"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/ringleader-dev/ringleader/coordinator/client"
)

// listMemberAddresses returns the addresses that workers and clients learn from the leader.
func (c *Coordinator) listMemberAddresses() (addresses []string) {
	for _, n := range c.members() {
		addresses = append(addresses, c.findAddress(n))
	}
	return addresses
}

// findAddress returns the address of a member. The log may have an old one for this node.
func (c *Coordinator) findAddress(n raft.Server) string {
	if string(n.ID) == c.disk.id {
		return c.addr
	}
	return string(n.Address)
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
