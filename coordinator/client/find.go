package client

import (
	"context"
	"errors"
	"fmt"
	mrand "math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// redirect is an answer that names the leader.
type redirect struct{ to string }

func (r *redirect) Error() string {
	if r.to == "" {
		return "it does not lead and knows no leader"
	}
	return "it does not lead; it names " + r.to
}

// leaderSearch is one search for the leader. It knows the next address, the wait between rounds,
// and the answer of each coordinator.
type leaderSearch struct {
	c        *Client
	asked    int // addresses since the last wait
	followed int // redirects since the last wait: two coordinators may name each other
	wait     time.Duration
	answers  map[string]error
	patient  bool // a leader was found before: refusals may pass, and do not end the search

	firstFailure time.Time // since a leader was last found
	fallback     []string  // learned addresses that come before the next configured one
}

const (
	firstWait = 20 * time.Millisecond
	lastWait  = 500 * time.Millisecond
)

func (c *Client) newLeaderSearch() *leaderSearch {
	return &leaderSearch{c: c, wait: firstWait, answers: map[string]error{}}
}

// nextAddress returns the address of the supposed leader, or else the next configured address.
func (s *leaderSearch) nextAddress() string {
	c := s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader != "" {
		return c.leader
	}
	if len(s.fallback) > 0 {
		addr := s.fallback[0]
		s.fallback = s.fallback[1:]
		s.asked-- // a round counts only the configured addresses
		return addr
	}
	c.turn = (c.turn + 1) % len(c.addrs)
	return c.addrs[c.turn]
}

// rememberLeader records the leader's address and resets the search.
func (s *leaderSearch) rememberLeader(addr string) {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	s.c.leader = addr
	s.c.closeStaleConnections()
	s.asked, s.followed, s.wait, s.patient = 0, 0, firstWait, true
	s.fallback = nil
	clear(s.answers)
}

// handleFailure records a failed attempt. It returns an error if further attempts are useless, and
// otherwise waits if all addresses were tried.
func (s *leaderSearch) handleFailure(ctx context.Context, addr string, err error) error {
	if isFinal(err) {
		return err
	}
	if len(s.answers) == 0 {
		s.firstFailure = time.Now()
	}
	to := ""
	if r, ok := errors.AsType[*redirect](err); ok && checkAddress(r.to) == nil && r.to != addr {
		to = r.to
	}
	s.c.mu.Lock()
	if to != "" || s.c.leader == addr {
		s.c.leader = to
	}
	if conn := s.c.conns[addr]; conn != nil && ctx.Err() == nil && s.c.mayLeadElsewhere(err) {
		_ = conn.Close() // a call that still uses the connection is repeated
		delete(s.c.conns, addr)
	}
	s.c.mu.Unlock()
	// An attempt that the end of the search cuts short says less than the answer before.
	if known := s.answers[addr] != nil; known && ctx.Err() == nil || !known && len(s.answers) < 16+maxLearned {
		s.answers[addr] = err
	}
	if !s.patient && s.isRefusedByAll() {
		return refusedError{err}
	}
	s.asked++
	if to != "" {
		if s.followed++; s.followed <= 2 {
			return ctx.Err()
		}
	} else if s.asked < len(s.c.addrs) {
		return ctx.Err()
	}
	s.asked, s.followed = 0, 0
	if len(s.fallback) == 0 && s.hasExhaustedConfigured() {
		s.fallback = s.c.listLearned()
	}
	// Half of the wait is random, so that many workers do not reconnect at the same moment.
	d := s.wait/2 + mrand.N(s.wait/2)
	s.wait = min(2*s.wait, lastWait)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// mayLeadElsewhere tells whether an address is worth a new connection after an error. It may be
// that of a load balancer, which gives each connection to another coordinator, and the leader's own
// address may be out of reach. A firewall may also have forgotten a connection that is silent.
func (c *Client) mayLeadElsewhere(err error) bool {
	r, isRedirect := errors.AsType[*redirect](err)
	if isRedirect && r.to != "" {
		return !slices.Contains(c.addrs, r.to)
	}
	return errors.Is(err, errSilent) || len(c.addrs) == 1 && (isRedirect || status.Code(err) == codes.DeadlineExceeded)
}

// reachLeader returns the address at which this client reaches the leader.
func (c *Client) reachLeader(ctx context.Context) (addr string, err error) {
	_, err = callService(ctx, c, "describe cluster", func(ctx context.Context, conn *grpc.ClientConn, o grpc.CallOption) (*rpcpb.ClusterResponse, error) {
		addr = strings.TrimPrefix(conn.Target(), targetScheme)
		return describeAsLeader(rpcpb.NewCoordinatorServiceClient(conn), ctx, &rpcpb.ClusterRequest{}, o)
	})
	return addr, err
}

// isRefusedByAll reports whether each configured coordinator has another key than this client. One
// refusal proves little: an impostor can take the port of a coordinator that is down.
func (s *leaderSearch) isRefusedByAll() bool {
	for _, a := range s.c.addrs {
		if err := s.answers[a]; err == nil || status.Code(err) != codes.Unauthenticated {
			return false
		}
	}
	return true
}

// refusedError ends a search: no coordinator has the client's key.
type refusedError struct{ error }

func (e refusedError) Unwrap() error { return e.error }

// failureReport returns an error with the answer of each coordinator.
func (s *leaderSearch) failureReport() error {
	var lines []string
	for a, err := range s.answers {
		lines = append(lines, fmt.Sprintf("%s: %v", a, err))
	}
	slices.Sort(lines)
	return fmt.Errorf("%w: %s", ErrNoLeader, strings.Join(lines, "; "))
}

// isFinal reports whether the error is a decision of the cluster, which other coordinators would
// repeat.
func isFinal(err error) bool {
	if errors.As(err, new(*redirect)) {
		return false
	}
	if errors.As(err, new(refusedError)) {
		return true
	}
	switch status.Code(err) {
	case codes.Unauthenticated, codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Aborted,
		codes.Unimplemented, codes.Unknown, codes.Internal:
		// Another program at this address answers with the last three codes.
		return false
	}
	return true
}

// explainError replaces the text of a transport error by a text for people. The code stays.
func explainError(err error) error {
	st, ok := status.FromError(err)
	if !ok || err == nil {
		return err
	}
	text := st.Message()
	for _, frame := range []string{
		"transport: Error while dialing: ", "transport: authentication handshake failed: ",
		"error reading server preface: ",
	} {
		if _, cause, found := strings.Cut(text, frame); found {
			text = strings.TrimSuffix(cause, `"`)
		}
	}
	text = printable.Escape(text)
	switch {
	case strings.Contains(text, "does not look like a TLS handshake"),
		strings.Contains(text, "no application protocol"), strings.Contains(text, "unexpected HTTP status code"):
		text = "something that is not a Ringleader coordinator answers there: " + text
	case text == "EOF", strings.Contains(text, "connection reset by peer"):
		text = "it closed the connection without an answer"
	case st.Code() == codes.Unavailable && identity.IsRefusal(text):
		return &answerError{status.New(codes.Unauthenticated, text), text + " (--token-file)"}
	case st.Code() == codes.Unimplemented &&
		(strings.HasPrefix(text, "unknown method") || strings.HasSuffix(text, "not implemented")):
		text = "it is of a version that cannot do this: " + text
	case st.Code() == codes.DeadlineExceeded, text == context.DeadlineExceeded.Error():
		// The second case is a connection whose handshake was not answered.
		text = "it does not answer"
	}
	return &answerError{st, text}
}

// answerError is an error of a call with a text for people, without gRPC's prefix.
type answerError struct {
	status *status.Status
	text   string
}

func (e *answerError) Error() string              { return e.text }
func (e *answerError) GRPCStatus() *status.Status { return e.status }

// errSilent is the cause of contexts that boundSilence ends.
var errSilent = errors.New("the leader does not answer")

// boundSilence returns a context for a stream, which ends with errSilent when the timer runs out.
// The caller resets the timer with each message: a leader that was cut off does not end its
// streams.
func boundSilence(ctx context.Context, limit time.Duration) (_ context.Context, silence *time.Timer, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	silence = time.AfterFunc(limit, func() { cancel(errSilent) })
	return ctx, silence, func() { silence.Stop(); cancel(nil) }
}

// method is a method of the service that has one answer.
type method[Q, A any] func(rpcpb.CoordinatorServiceClient, context.Context, *Q, ...grpc.CallOption) (*A, error)

// callLeader calls a method at the leader and repeats the call after a failure. Repeating the call
// must be safe.
func callLeader[Q, A any](ctx context.Context, c *Client, what string, m method[Q, A], req *Q) (*A, error) {
	return callService(ctx, c, what, func(ctx context.Context, conn *grpc.ClientConn, o grpc.CallOption) (*A, error) {
		return m(rpcpb.NewCoordinatorServiceClient(conn), ctx, req, o)
	})
}

// call calls a method of any service that has one answer.
type call[A any] func(context.Context, *grpc.ClientConn, grpc.CallOption) (*A, error)

// callService is callLeader for any service of the coordinators.
func callService[A any](ctx context.Context, c *Client, what string, m call[A]) (*A, error) {
	outer := ctx
	ctx, cancel := context.WithTimeout(ctx, c.o.Timeout)
	defer cancel()
	s := c.newLeaderSearch()
	for {
		addr := s.nextAddress()
		answer, err := callOnce(ctx, c, addr, m)
		if err == nil {
			s.rememberLeader(addr)
			return answer, nil
		}
		if err := s.handleFailure(ctx, addr, err); err != nil {
			if errors.Is(outer.Err(), context.Canceled) {
				err = outer.Err()
			} else if ctx.Err() != nil {
				err = s.failureReport()
			}
			return nil, fmt.Errorf("%.300s: %w", what, err)
		}
	}
}

func callOnce[A any](ctx context.Context, c *Client, addr string, m call[A]) (*A, error) {
	conn, err := c.connectionTo(addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.o.Attempt)
	defer cancel()
	if err := c.checkVersion(ctx, addr, conn); err != nil {
		return nil, err
	}
	var trailer metadata.MD
	answer, err := m(ctx, conn, grpc.Trailer(&trailer))
	c.learnMembers(trailer.Get(MembersTrailer))
	return answer, readAnswer(err, trailer)
}

// readAnswer turns the answer of a coordinator that does not lead into a redirect.
func readAnswer(err error, trailer metadata.MD) error {
	if names := trailer.Get(LeaderTrailer); status.Code(err) == codes.Unavailable && len(names) > 0 {
		return &redirect{to: names[0]}
	}
	return explainError(err)
}
