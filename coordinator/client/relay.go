package client

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A member of a gang that reaches no leader attaches through another member, which passes the
// stream on. So the leader and the member act as always. All workers have the same rights, and the
// members of a gang get the same secrets, so the relay learns nothing new.

// relays are the workers through which an attachment may go.
type relays struct {
	mu        sync.Mutex
	addresses []string
	turn      int
	end       context.CancelFunc // of the newest stream through one of them; may be nil
}

// SetRelays names the workers to try, in this order, while no leader answers. Without any, a stream
// through an earlier one ends.
func (a *Attachment) SetRelays(addresses []string) {
	r := &a.relays
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.addresses, r.turn = addresses, 0; len(addresses) == 0 && r.end != nil {
		r.end()
	}
}

// chooseRelay returns the address for a stream that end cancels, or an empty text.
func (r *relays) chooseRelay(end context.CancelFunc) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.addresses) == 0 {
		return ""
	}
	r.end, r.turn = end, r.turn+1
	return r.addresses[(r.turn-1)%len(r.addresses)]
}

// attachByRelay runs one stream through the next relay, if there is one. No answer of a relay ends
// the attachment.
func (a *Attachment) attachByRelay(ctx context.Context) {
	relayed, cancel := context.WithCancel(ctx)
	defer cancel()
	addr := a.relays.chooseRelay(cancel)
	if addr == "" {
		return
	}
	conn, err := a.c.newConnection(addr, identity.Worker)
	if err != nil {
		return // the ring reports an address that is wrong
	}
	defer conn.Close()
	// The leader may have come back only since this worker's last attempt.
	if a.c.pingLeader(relayed, conn) != nil || a.c.reachesLeader(relayed) {
		return
	}
	var watcher sync.WaitGroup
	defer func() { cancel(); watcher.Wait() }()
	watcher.Go(func() {
		a.c.awaitDirectPath(relayed)
		cancel()
	})
	if connected, err := a.runSession(relayed, conn, addr, func() {}); connected {
		a.emitEvent(ctx, Event{Lost: err})
	} else {
		_ = a.followRefusal(ctx, err) // the direct attempts are reported
	}
}

// returnPause is the time between a relayed worker's attempts to reach the leader itself.
const returnPause = 5 * time.Second

func (c *Client) awaitDirectPath(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(returnPause):
		}
		if c.reachesLeader(ctx) {
			return
		}
	}
}

// reachesLeader reports whether the leader answers this client. It uses new connections, since the
// known ones may still be backing off from an earlier failure.
func (c *Client) reachesLeader(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, c.o.Attempt/2)
	defer cancel()
	ping := func(addr string) error {
		conn, err := c.newConnection(addr, identity.Coordinator)
		if err != nil {
			return err
		}
		defer conn.Close()
		return c.pingLeader(ctx, conn)
	}
	var found atomic.Bool
	var pings sync.WaitGroup
	for _, addr := range slices.Concat(c.addrs, c.listLearned()) {
		pings.Go(func() {
			err := ping(addr)
			if r, ok := errors.AsType[*redirect](err); ok && checkAddress(r.to) == nil {
				err = ping(r.to)
			}
			if err == nil {
				found.Store(true)
				cancel()
			}
		})
	}
	pings.Wait()
	return found.Load()
}

// pingLeader returns nil if a connection leads to the leader. It attaches without a registration,
// which replaces no stream, and which in all versions only a leader reads and refuses as invalid.
func (c *Client) pingLeader(ctx context.Context, conn *grpc.ClientConn) error {
	ctx, cancel := context.WithTimeout(ctx, c.o.Attempt)
	defer cancel()
	stream, err := rpcpb.NewCoordinatorServiceClient(conn).Attach(ctx)
	if err != nil {
		return err
	}
	_ = stream.Send(&rpcpb.AttachRequest{}) // Recv returns the reason
	if _, err = stream.Recv(); err == nil || status.Code(err) == codes.InvalidArgument {
		return nil
	}
	return readAnswer(err, stream.Trailer())
}

// RegisterRelay lets other workers attach through a worker's server, while this client is attached
// to a leader itself.
func (c *Client) RegisterRelay(server grpc.ServiceRegistrar) {
	rpcpb.RegisterCoordinatorServiceServer(server, relayServer{c: c})
}

type relayServer struct {
	rpcpb.UnimplementedCoordinatorServiceServer
	c *Client
}

// Attach implements the service.
func (s relayServer) Attach(worker rpcpb.CoordinatorService_AttachServer) error {
	conn := s.c.attached.Load()
	if conn == nil {
		return status.Error(codes.Unavailable, "this worker reaches no leader either")
	}
	leader, err := rpcpb.NewCoordinatorServiceClient(conn).Attach(worker.Context())
	if err != nil {
		return err
	}
	go func() { // ends with the stream, which ends when this method returns
		_ = passMessages(worker.Recv, leader.Send) // the other direction has the reason
		_ = leader.CloseSend()
	}()
	return passMessages(leader.Recv, worker.Send)
}

func passMessages[M any](receive func() (M, error), send func(M) error) error {
	for {
		m, err := receive()
		if err == nil {
			err = send(m)
		}
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}
