package worker

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// peers has one connection to each other worker.
type peers struct {
	who     *identity.Identity
	dial    func(context.Context, string) (net.Conn, error) // to other machines
	options []grpc.DialOption
	mu      sync.Mutex
	conns   map[string]*grpc.ClientConn
}

func newPeers(who *identity.Identity, dial func(context.Context, string) (net.Conn, error)) *peers {
	options := append(who.DialOptions(identity.Worker), grpclink.DialOptions()...)
	p := &peers{who: who, dial: dial, conns: map[string]*grpc.ClientConn{}}
	if dial == nil {
		p.dial, dial = grpclink.DialTCP, grpclink.DialContext
	}
	p.options = append(options, grpc.WithContextDialer(dial))
	return p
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

// closeOthers closes the connections to workers that are not members.
func (p *peers) closeOthers(members []*rpcpb.Member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for address, c := range p.conns {
		if !slices.ContainsFunc(members, func(m *rpcpb.Member) bool { return m.Address == address }) {
			_ = c.Close() // no call uses the connection any more
			delete(p.conns, address)
		}
	}
}

// closeCulprit closes the connection to the member that a fault is blamed on. If packets were lost,
// TCP would wait longer and longer before it sends them again, so the next generation connects
// anew.
func (p *peers) closeCulprit(members []*rpcpb.Member, id string) {
	p.closeOthers(slices.DeleteFunc(slices.Clone(members), func(m *rpcpb.Member) bool { return m.WorkerId == id }))
}

func (p *peers) close() { p.closeOthers(nil) }
