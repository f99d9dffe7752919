package identity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// Guard decides about calls, and logs who does what, from where, and what was refused.
type Guard struct {
	log      *slog.Logger
	standing func(Token) Standing

	mu      sync.Mutex
	quiet   time.Time // until then, refusals are only counted
	skipped int
	uses    map[string]TokenUse // by serial
}

// TokenUse is the last call that was made with a token.
type TokenUse struct {
	Token
	Time time.Time
	From string // address
}

// Standing says whether the cluster still accepts a token.
type Standing int

const (
	Accepted  Standing = iota
	Revoked            // by its serial
	LockedOut          // with all tokens of its name, including later ones
)

// NewGuard makes a guard. Without a log, nothing is logged; without standing, no token is revoked.
func NewGuard(log *slog.Logger, standing func(Token) Standing) *Guard {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if standing == nil {
		standing = func(Token) Standing { return Accepted }
	}
	return &Guard{log: log, standing: standing, uses: map[string]TokenUse{}}
}

// checkCall refuses a call that the caller may not make.
func (g *Guard) checkCall(ctx context.Context, method string) error {
	caller := CallerOf(ctx)
	standing := Accepted
	if caller.Token != nil {
		standing = g.standing(*caller.Token)
	}
	refused := ""
	switch t := caller.Token; {
	case !allowsCall(method, caller.Role):
		refused = fmt.Sprintf("%s may not call %s; allowed: %s",
			caller, path.Base(method), listRoles(permissions[method]))
	case t != nil && t.expired(time.Now()):
		refused = fmt.Sprintf("the token of %s expired on %s",
			caller, time.Unix(t.Until, 0).UTC().Format(time.DateOnly))
	case standing == Revoked:
		refused = fmt.Sprintf("the token of %s was revoked", caller)
	case standing == LockedOut:
		refused = fmt.Sprintf("the token of %s was revoked, because its name is locked out; "+
			"ask an admin for a token with another name, or to run ringleader token admit", caller)
	}
	if refused != "" {
		g.logRefusal("call refused", append(describeCall(ctx, method), "error", refused)...)
		return status.Error(codes.PermissionDenied, refused)
	}
	if caller.Token != nil {
		g.recordUse(ctx, *caller.Token)
	}
	return nil
}

// recordCall logs a call that changed something, or tried to.
func (g *Guard) recordCall(ctx context.Context, method string, req, resp any, err error) {
	if allowsCall(method, Viewer) || !CallerOf(ctx).Role.isPersons() {
		return
	}
	attributes := append(describeCall(ctx, method), slog.Group("request", describeMessage(req)...))
	g.log.Info("call", append(append(attributes, describeJob(resp)...), "result", status.Code(err).String())...)
}

// maxUses bounds the tokens whose use is remembered.
const maxUses = 1_000

func (g *Guard) recordUse(ctx context.Context, t Token) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := g.uses[t.Serial]; !known && len(g.uses) >= maxUses {
		oldest := slices.MinFunc(slices.Collect(maps.Values(g.uses)),
			func(a, b TokenUse) int { return a.Time.Compare(b.Time) })
		delete(g.uses, oldest.Serial)
	}
	g.uses[t.Serial] = TokenUse{Token: t, Time: time.Now(), From: addressOf(ctx)}
}

// Uses returns the last use of each token since the process began.
func (g *Guard) Uses() []TokenUse {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.SortedFunc(maps.Values(g.uses), func(a, b TokenUse) int { return b.Time.Compare(a.Time) })
}

const refusalEvery = time.Second

// logRefusal logs at a bounded rate, so that a flood of refusals fills no disk.
func (g *Guard) logRefusal(text string, attributes ...any) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if now.Before(g.quiet) {
		g.skipped++
		return
	}
	if g.skipped > 0 {
		attributes = append(attributes, "others_since", g.skipped)
	}
	g.quiet, g.skipped = now.Add(refusalEvery), 0
	g.log.Warn(text, attributes...)
}

// RefuseConnection logs why a handshake failed. Callers that hang up without a word, such as port
// scanners and health checks, have failed no authentication.
func (g *Guard) RefuseConnection(from net.Addr, err error) {
	if strings.HasPrefix(err.Error(), "remote error: ") {
		err = fmt.Errorf("the caller has another key, or looks for another coordinator at this address: %w", err)
	}
	if errors.Is(err, errRefused) || strings.Contains(err.Error(), "tls: ") {
		g.logRefusal("connection refused", "from", from.String(), "error", err)
	}
}

func addressOf(ctx context.Context) string {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr.String()
	}
	return ""
}
