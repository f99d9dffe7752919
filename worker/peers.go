package worker

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
	"github.com/ringleader-dev/ringleader/internal/identity"
)

// peers has one connection to each other worker.
type peers struct {
	who      *identity.Identity
	dial     func(context.Context, string) (net.Conn, error) // to other machines
	dialNear func(context.Context, string) (net.Conn, error) // tries this machine first
	options  []grpc.DialOption
	mu       sync.Mutex
	conns    map[string]*grpc.ClientConn
	sockets  sync.Map // by address: the net.Conn that was last dialled for gRPC
}

func newPeers(who *identity.Identity, dial func(context.Context, string) (net.Conn, error)) *peers {
	options := append(who.DialOptions(identity.Worker), grpclink.DialOptions()...)
	p := &peers{who: who, dial: dial, dialNear: dial, conns: map[string]*grpc.ClientConn{}}
	if dial == nil {
		p.dial, p.dialNear = grpclink.DialTCP, grpclink.DialContext
	}
	p.options = append(options, grpc.WithContextDialer(p.dialForGRPC))
	return p
}

// dialForGRPC opens the socket of a gRPC connection, and keeps it for measureStreams and
// close.
func (p *peers) dialForGRPC(ctx context.Context, address string) (net.Conn, error) {
	c, err := p.dialNear(ctx, address)
	if err == nil {
		p.sockets.Store(address, c)
	}
	return c, err
}

// measureStreams returns what the gRPC streams to the worker at an address have sent over TCP.
func (p *peers) measureStreams(address string) grpclink.Load {
	c, ok := p.sockets.Load(address)
	if !ok {
		return grpclink.Load{}
	}
	return grpclink.MeasureConn(c.(net.Conn))
}

// dialBulk opens connections for the payloads of a ring to the worker at an address.
func (p *peers) dialBulk(address string) grpclink.DialBulk {
	return func(ctx context.Context) (net.Conn, error) {
		raw, err := p.dial(ctx, address)
		if err != nil {
			return nil, err
		}
		c, err := p.who.Connect(ctx, raw, identity.Ring, identity.Worker, "")
		if err != nil {
			_ = raw.Close() // the handshake has failed
			return nil, err
		}
		return c, nil
	}
}

// conn returns the connection to an address, which connects when it is first used. A connection
// that has failed is replaced: it would repeat its old error for a while before it tries again.
func (p *peers) conn(address string) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.conns[address]; c != nil {
		if c.GetState() != connectivity.TransientFailure {
			return c, nil
		}
		_ = c.Close() // it was not connected
	}
	c, err := grpc.NewClient("passthrough:///"+address, p.options...)
	if err != nil {
		return nil, fmt.Errorf("connect to worker at %s: %w", address, err)
	}
	p.conns[address] = c
	return c, nil
}

// close closes all connections. Each generation connects anew: a firewall may have forgotten an old
// connection, and after lost packets TCP waits longer and longer before it sends them again.
func (p *peers) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	// gRPC would wait 5 s for each socket that is full of frames for a hung or unreachable peer.
	sockets := p.takeSockets()
	cutOff := time.AfterFunc(farewellLimit, func() {
		for _, socket := range sockets {
			_ = socket.Close() // gRPC may have closed it already
		}
	})
	defer cutOff.Stop()
	for address, c := range p.conns {
		_ = c.Close() // no call uses the connection any more
		delete(p.conns, address)
	}
}

// farewellLimit is how long close lets gRPC write what it has queued.
const farewellLimit = 100 * time.Millisecond

// takeSockets returns the sockets of the gRPC connections, and forgets them.
func (p *peers) takeSockets() (sockets []net.Conn) {
	for _, c := range p.sockets.Range {
		sockets = append(sockets, c.(net.Conn))
	}
	p.sockets.Clear()
	return sockets
}
