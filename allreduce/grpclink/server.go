package grpclink

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// ErrClosed is returned by Accept after Close.
var ErrClosed = errors.New("ring server is closed")

// Server keeps incoming links of rings until Accept takes them.
type Server struct {
	rpcpb.UnimplementedRingServiceServer

	// MaxPending is how many incoming links may wait for Accept. Each of them waits until the
	// context of its Dial ends. Set MaxPending before Register.
	MaxPending int
	// NoSharedMemory disables shared memory between processes on the same machine. Set it before
	// Register.
	NoSharedMemory bool

	servesBulk atomic.Bool // ServeBulk has been called
	pairing    sync.WaitGroup
	invited    invitations

	mu sync.Mutex
	// Invariant: no Hello is in both maps, and no offer of a job is from an older generation than
	// the ones that Accept waits for.
	offers  map[Hello]*offer
	waiting map[Hello]chan *link // capacity 1 each
	closed  bool
}

// offer is an incoming link that has not been accepted yet.
type offer struct {
	link    *link
	settled chan error // capacity 1; nil means accepted
}

// NewServer returns a Server with default settings. Call Register next.
func NewServer() *Server {
	return &Server{MaxPending: 64, offers: map[Hello]*offer{}, waiting: map[Hello]chan *link{}}
}

// Register adds the ring service to a gRPC server that was created with ServerOptions.
func (s *Server) Register(r grpc.ServiceRegistrar) { rpcpb.RegisterRingServiceServer(r, s) }

// Close refuses all waiting and future links and ends all calls of Accept. Accepted links stay
// open.
func (s *Server) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for h, o := range s.offers {
		s.refuseOffer(h, o, codes.Unavailable, "the worker is shutting down")
	}
	for h, c := range s.waiting {
		delete(s.waiting, h)
		close(c)
	}
}

// Accept returns the link that the previous member dials with the same Hello. It refuses waiting
// links of older generations of the job. Accept returns an error if ctx ends or the server is
// closed.
func (s *Server) Accept(ctx context.Context, h Hello) (allreduce.Link, error) {
	c, err := s.registerWaiter(h)
	if err != nil {
		return nil, fmt.Errorf("accept %s: %w", h, err)
	}
	select {
	case l := <-c:
		if l == nil {
			return nil, fmt.Errorf("accept %s: %w", h, ErrClosed)
		}
		return l, nil
	case <-ctx.Done():
		err := fmt.Errorf("accept %s: %w", h, context.Cause(ctx))
		if l := s.cancelWaiter(h, c); l != nil {
			err = errors.Join(err, l.Close(err))
		}
		return nil, err
	}
}

// registerWaiter returns a channel that receives the link: immediately if it has already been
// offered.
func (s *Server) registerWaiter(h Hello) (chan *link, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, ErrClosed
	}
	if _, twice := s.waiting[h]; twice {
		return nil, errors.New("another call of Accept is already waiting for this link")
	}
	s.refuseOlderOffers(h)
	c := make(chan *link, 1)
	if offered, o := findLink(s.offers, h); o != nil {
		delete(s.offers, offered)
		c <- o.link
		o.settled <- nil
		return c, nil
	}
	s.waiting[h] = c
	return c, nil
}

// findLink returns the entry of a map whose key names the same link as h, or zero values.
func findLink[T any](links map[Hello]T, h Hello) (key Hello, value T) {
	for k, v := range links {
		if k.isSameLink(h) {
			return k, v
		}
	}
	return key, value
}

// cancelWaiter removes the channel of registerWaiter. It returns the link if it arrived in the
// meantime.
func (s *Server) cancelWaiter(h Hello, c chan *link) *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting[h] == c {
		delete(s.waiting, h)
	}
	select {
	case l := <-c:
		return l
	default:
		return nil
	}
}

// Ring is the gRPC handler of an incoming link. It returns when the link has ended.
func (s *Server) Ring(st grpc.BidiStreamingServer[rpcpb.RingRequest, rpcpb.RingResponse]) error {
	h, err := parseHello(st.Context())
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	o := &offer{link: newLink(st, networkOf(st.Context())), settled: make(chan error, 1)}
	o.link.clear = h.Clear
	accepted := metadata.Pairs(keyVersion, version)
	if o.link.sealed = isSealed(st.Context()); o.link.sealed {
		accepted.Set(keySealed, "yes")
	}
	if o.link.sharedIn = newFrameQueue(s.openOfferedMemory(st.Context(), readOnly)); o.link.sharedIn != nil {
		accepted.Set(keyMemory, memoryShared)
	} else if s.invitesBulk(st.Context()) {
		s.inviteBulk(o.link, accepted)
		defer s.invited.withdraw(o.link)
	}
	if err := s.addOffer(h, o); err != nil {
		return err
	}
	if err := s.awaitAcceptance(st.Context(), h, o); err != nil {
		return err
	}
	if err := st.SendHeader(accepted); err != nil {
		// Accept has already returned the link, so its user must see the error.
		o.link.endLink(err, false)
		close(o.link.gone)
		return err
	}
	o.link.serveStream()
	return nil
}

// openOfferedMemory maps the shared memory that the dialling end offers. It returns nil if that is
// not possible. The link then sends all frames through the stream.
func (s *Server) openOfferedMemory(ctx context.Context, protection int) *sharedMemory {
	md, _ := metadata.FromIncomingContext(ctx)
	offered := md.Get(keyMemory)
	if s.NoSharedMemory || networkOf(ctx) != pathUnix || len(offered) != 1 {
		return nil
	}
	name, err := parseMemoryName(offered[0])
	if err != nil {
		return nil
	}
	m, err := openMemory(name, protection)
	if err != nil {
		return nil
	}
	return m
}

// addOffer passes an incoming link to a waiting Accept, or keeps it until Accept is called.
func (s *Server) addOffer(h Hello, o *offer) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return status.Error(codes.Unavailable, "the worker is shutting down")
	}
	if awaited, c := findLink(s.waiting, h); c != nil {
		delete(s.waiting, awaited)
		c <- o.link
		o.settled <- nil
		return nil
	}
	if newer := s.newestGeneration(h); newer > h.Generation {
		return status.Errorf(codes.FailedPrecondition, "%s: the job is already in generation %d", h, newer)
	}
	s.refuseOlderOffers(h)
	if old := s.offers[h]; old != nil {
		s.refuseOffer(h, old, codes.Aborted, "the member has dialled again")
	}
	if len(s.offers) >= s.MaxPending {
		return status.Errorf(codes.ResourceExhausted, "%s: %d links are already waiting", h, len(s.offers))
	}
	s.offers[h] = o
	return nil
}

// awaitAcceptance waits until the offer is accepted (nil) or refused, or until the peer gives up.
func (s *Server) awaitAcceptance(ctx context.Context, h Hello, o *offer) error {
	select {
	case err := <-o.settled:
		return err
	case <-ctx.Done():
		s.withdrawOffer(h, o, status.FromContextError(ctx.Err()).Err())
	}
	return <-o.settled
}

// withdrawOffer refuses an offer that has not been accepted or refused yet.
func (s *Server) withdrawOffer(h Hello, o *offer, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.offers[h] == o {
		delete(s.offers, h)
		o.settled <- err
	}
}

func (s *Server) refuseOffer(h Hello, o *offer, code codes.Code, why string) {
	delete(s.offers, h)
	o.settled <- status.Errorf(code, "%s: %s", h, why)
}

func (s *Server) refuseOlderOffers(h Hello) {
	for k, o := range s.offers {
		if k.Job == h.Job && k.Generation < h.Generation {
			s.refuseOffer(k, o, codes.FailedPrecondition, fmt.Sprintf("the job is already in generation %d", h.Generation))
		}
	}
}

// newestGeneration returns the newest generation of the job that is offered or awaited.
func (s *Server) newestGeneration(h Hello) (g ringleader.Generation) {
	for k := range s.offers {
		if k.Job == h.Job {
			g = max(g, k.Generation)
		}
	}
	for k := range s.waiting {
		if k.Job == h.Job {
			g = max(g, k.Generation)
		}
	}
	return g
}
