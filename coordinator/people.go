package coordinator

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func (c *Coordinator) isRevoked(serial string) bool { return c.fsm.View().IsRevoked(serial) }

// findOwnJob returns the job with this id or key if the caller may control the job.
func (s *service) findOwnJob(ctx context.Context, name string) (*logpb.Job, error) {
	j, err := s.findJob(ctx, name)
	if err != nil {
		return nil, err
	}
	return j, checkOwner(ctx, j)
}

// checkOwner refuses a submitter the job of another person.
func checkOwner(ctx context.Context, j *logpb.Job) error {
	caller := identity.CallerOf(ctx)
	if j == nil || caller.Role != identity.Submitter || j.Owner == caller.Name {
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "job %s belongs to %q; the token is of %s", j.Id, j.Owner, caller)
}

// checkQueue refuses a queue to the holder of a token for another one.
func checkQueue(ctx context.Context, queue string) error {
	caller := identity.CallerOf(ctx)
	if t := caller.Token; t == nil || t.Queue == "" || t.Queue == queue {
		return nil
	}
	return status.Errorf(codes.PermissionDenied, "how.queue is %q; the token of %s is for queue %s",
		queue, caller, caller.Token.Queue)
}

// ListTokens implements the service.
func (s *service) ListTokens(ctx context.Context, _ *rpcpb.ListTokensRequest) (*rpcpb.ListTokensResponse, error) {
	if _, err := s.confirmLeader(ctx); err != nil {
		return nil, err
	}
	bySerial := map[string]*rpcpb.TokenInfo{}
	for _, u := range s.c.guard.Uses() {
		bySerial[u.Serial] = &rpcpb.TokenInfo{
			Serial: u.Serial, Name: u.Name, Role: string(u.Role), UntilMs: u.Until * 1000,
			UsedMs: u.Time.UnixMilli(), Address: u.From,
		}
	}
	for t := range s.c.fsm.View().Revoked() {
		info := cmp.Or(bySerial[t.Serial], &rpcpb.TokenInfo{Serial: t.Serial, Name: t.Name})
		info.RevokedMs, info.RevokedBy = t.TimeMs, t.Person
		bySerial[t.Serial] = info
	}
	out := &rpcpb.ListTokensResponse{}
	for _, info := range bySerial {
		out.Tokens = append(out.Tokens, info)
	}
	slices.SortFunc(out.Tokens, func(a, b *rpcpb.TokenInfo) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Serial, b.Serial))
	})
	return out, nil
}

// RevokeToken implements the service.
func (s *service) RevokeToken(ctx context.Context, req *rpcpb.RevokeTokenRequest) (*rpcpb.RevokeTokenResponse, error) {
	if _, err := s.confirmLeader(ctx); err != nil {
		return nil, err
	}
	_, err := s.c.proposeOne(&logpb.Command{Command: &logpb.Command_TokenRevoked{TokenRevoked: &logpb.TokenRevoked{
		Serial: req.Serial, Name: state.BoundText(req.Name), Person: identity.CallerOf(ctx).Name}}})
	if err != nil {
		return nil, grpcError(err)
	}
	return &rpcpb.RevokeTokenResponse{}, nil
}
