package state

import (
	"fmt"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// IsRevoked reports whether the token with a serial was revoked.
func (v View) IsRevoked(serial string) bool {
	return slices.ContainsFunc(v.revoked, func(t *logpb.TokenRevoked) bool { return t.Serial == serial })
}

// Revoked returns the revoked tokens, oldest first.
func (v View) Revoked() iter.Seq[*logpb.TokenRevoked] { return slices.Values(v.revoked) }

// revokeToken remembers a token. Tokens that have expired since they were revoked are forgotten.
func (s *State) revokeToken(ms int64, c *logpb.TokenRevoked) (Result, error) {
	if s.view.IsRevoked(c.Serial) {
		return Result{Duplicate: true}, nil
	}
	kept := slices.DeleteFunc(slices.Clone(s.view.revoked), func(t *logpb.TokenRevoked) bool {
		return ms-t.TimeMs > MaxTokenMs
	})
	switch {
	case c.Serial == "" || len(c.Serial) > maxSerial:
		return Result{}, fmt.Errorf("revoke token: %w: serial %q, want 1 to %d characters", ErrInvalid, c.Serial, maxSerial)
	case len(kept) >= MaxRevoked:
		return Result{}, fmt.Errorf("revoke token: %w: %d tokens are revoked; change the cluster key instead",
			ErrFull, len(kept))
	}
	t := proto.CloneOf(c)
	t.TimeMs, t.Name, t.Person = ms, BoundText(c.Name), BoundText(c.Person)
	s.view.revoked = append(kept, t)
	return Result{}, nil
}
