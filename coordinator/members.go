package coordinator

import (
	"context"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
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

// askMember returns a member's description of itself. The answer of another node at its address is
// an error: that node may belong to a different cluster, and cannot speak for the member.
func (c *Coordinator) askMember(ctx context.Context, n raft.Server) (*rpcpb.ClusterResponse, error) {
	r, err := c.ask.ClusterAt(ctx, string(n.Address))
	if err == nil && r.SelfId != string(n.ID) {
		return nil, errWrongNode
	}
	return r, err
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

// quorumService implements rpcpb.QuorumServiceServer.
type quorumService struct {
	rpcpb.UnimplementedQuorumServiceServer
	c *Coordinator
}

// GetQuorum implements the service.
func (s *quorumService) GetQuorum(context.Context, *rpcpb.GetQuorumRequest) (*rpcpb.GetQuorumResponse, error) {
	_, leader := s.c.raft.LeaderWithID()
	out := &rpcpb.GetQuorumResponse{ClusterId: s.c.fsm.View().ClusterID(), SelfId: s.c.disk.id, KnowsLeader: leader != ""}
	for _, n := range s.c.members() {
		if n.Suffrage == raft.Voter {
			out.Voters = append(out.Voters, string(n.ID))
		}
	}
	return out, nil
}
