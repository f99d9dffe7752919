package state

import (
	"fmt"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// IsRevoked reports whether the token with a serial was revoked.
func (v View) IsRevoked(serial string) bool { return v.Revocation(serial) != nil }

// Revocation returns the entry that has revoked the token with a serial, or nil.
func (v View) Revocation(serial string) *logpb.TokenRevoked {
	for _, t := range v.revoked {
		if !t.WholeName && t.Serial == serial {
			return t
		}
	}
	return nil
}

// LockOut returns the entry that refuses all tokens of a name, or nil.
func (v View) LockOut(name string) *logpb.TokenRevoked {
	for _, t := range v.revoked {
		if t.WholeName && t.Name == name {
			return t
		}
	}
	return nil
}

// Revoked returns the revoked tokens and the names that are locked out, oldest first.
func (v View) Revoked() iter.Seq[*logpb.TokenRevoked] { return slices.Values(v.revoked) }

// revokeToken remembers a token or a name. Tokens that have expired since they were revoked are
// forgotten. A name stays until it is admitted again.
func (s *State) revokeToken(ms int64, c *logpb.TokenRevoked) (Result, error) {
	locked := s.view.LockOut(c.Name)
	switch {
	case c.WholeName && c.Undo:
		s.view.revoked = slices.DeleteFunc(slices.Clone(s.view.revoked), func(t *logpb.TokenRevoked) bool { return t == locked })
		return Result{Duplicate: locked == nil}, nil
	case c.WholeName && locked != nil, !c.WholeName && s.view.IsRevoked(c.Serial):
		return Result{Duplicate: true}, nil
	}
	kept := slices.DeleteFunc(slices.Clone(s.view.revoked), func(t *logpb.TokenRevoked) bool {
		return !t.WholeName && ms-t.TimeMs > MaxTokenMs
	})
	switch {
	case !c.WholeName && (c.Serial == "" || len(c.Serial) > maxSerial):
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
