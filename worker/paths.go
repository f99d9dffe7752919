package worker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// probeBytes is more than a jumbo frame, so a probe fails on a path with a wrong MTU.
const probeBytes = 16 << 10

// pathServer answers the probes of other workers.
type pathServer struct {
	rpcpb.UnimplementedPathServiceServer
	id string
}

// Ping implements the service.
func (s pathServer) Ping(_ context.Context, r *rpcpb.PingRequest) (*rpcpb.PingResponse, error) {
	if r.WorkerId != s.id {
		return nil, status.Errorf(codes.FailedPrecondition, "worker %s answers at this address", s.id)
	}
	if r.Large {
		return &rpcpb.PingResponse{Payload: make([]byte, probeBytes)}, nil
	}
	return &rpcpb.PingResponse{}, nil
}

// probePaths probes the workers that the leader names, and reports the results.
func (a *agent) probePaths(ctx context.Context, m *rpcpb.Probe) {
	found := a.peers.probeAll(ctx, m.Addresses, time.Duration(m.LimitMs)*time.Millisecond)
	if ctx.Err() == nil {
		answer := &rpcpb.Probed{JobId: m.JobId, Number: m.Number, Errors: found}
		a.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Probed{Probed: answer}})
	}
}

// probeAll probes workers at once. It returns each one's error, which is empty if the path works.
func (p *peers) probeAll(ctx context.Context, addresses map[string]string, limit time.Duration) map[string]string {
	found, hosts := map[string]string{}, map[string]*arrivals{}
	var mu sync.Mutex
	var probes sync.WaitGroup
	for id, address := range addresses {
		host, _, _ := net.SplitHostPort(address) // a bad address fails its probe
		if hosts[host] == nil {
			hosts[host] = &arrivals{lateFrom: time.Now().Add(limit / 2)}
		}
		from := hosts[host]
		probes.Go(func() {
			text := ""
			if err := p.probe(ctx, id, address, limit, from); err != nil {
				text = err.Error()
			}
			mu.Lock()
			defer mu.Unlock()
			found[id] = text
		})
	}
	probes.Wait()
	return found
}

// arrivals tells a slow path to a host from a broken one. A broken path falls silent at once. A
// slow one still delivers bytes late, though not on each of the connections that compete for it.
type arrivals struct {
	lateFrom time.Time
	late     atomic.Bool
}

type probeConn struct {
	net.Conn
	*arrivals
}

func (c probeConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && time.Now().After(c.lateFrom) {
		c.late.Store(true)
	}
	return n, err
}

// probe fetches an empty and then a large payload on a new connection.
func (p *peers) probe(ctx context.Context, id, address string, limit time.Duration, from *arrivals) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var dialled atomic.Pointer[error] // the result of connecting, before the handshake
	conn, err := grpc.NewClient("passthrough:///"+address, append(p.who.DialOptions(identity.Worker),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: 2 * limit}),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			raw, err := p.dialNear(ctx, address)
			dialled.Store(&err)
			if _, isLocal := raw.(*net.UnixConn); isLocal || err != nil {
				return raw, err // the handshake asks a local socket for its user
			}
			return probeConn{raw, from}, nil
		}))...)
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, large := range []bool{false, true} {
		_, err := rpcpb.NewPathServiceClient(conn).Ping(ctx, &rpcpb.PingRequest{WorkerId: id, Large: large})
		switch late, connected := status.Code(err) == codes.DeadlineExceeded, dialled.Load(); {
		case err == nil:
		case late && from.late.Load():
			return nil
		case late && large:
			return fmt.Errorf("small packets pass, but not %d KiB within %v; check the MTU", probeBytes>>10, limit)
		case connected == nil || errors.Is(*connected, context.DeadlineExceeded):
			return fmt.Errorf("no connection within %v", limit)
		case *connected != nil:
			return *connected
		case late:
			return fmt.Errorf("a connection opens, but no handshake passes within %v; check the MTU", limit)
		default:
			return errors.New(status.Convert(err).Message())
		}
	}
	return nil
}

// linkPause is the shortest time between two reports of a link's load.
const linkPause = 3 * time.Second

// linkReport is the load of a link at its last report.
type linkReport struct {
	grpclink.Load
	at time.Time
}

// measureLink returns what an outgoing link has sent to another machine.
func (r *ringLinks) measureLink(l *countedLink) grpclink.Load {
	if grpclink.Path(l.Link) == "stream" {
		return r.peers.measureStreams(l.address)
	}
	return grpclink.MeasureLoad(l.Link)
}

// reportLink tells the leader now and then what this member has sent to another machine.
func (r *ringLinks) reportLink() {
	l := r.outgoing[allreduce.CrossRing]
	if l == nil {
		l = r.outgoing[allreduce.GangRing]
	}
	if l == nil || time.Since(l.reported.at) < linkPause {
		return
	}
	last, now := l.reported, linkReport{r.measureLink(l), time.Now()}
	if l.reported = now; !last.at.IsZero() && now.Bytes > last.Bytes {
		r.leader.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_LinkLoad{LinkLoad: &rpcpb.LinkLoad{
			JobId: r.as.JobId, Generation: r.as.Generation, To: l.to, Bytes: now.Bytes - last.Bytes,
			BusyMs: (now.Busy - last.Busy).Milliseconds(), PeriodMs: now.at.Sub(last.at).Milliseconds(),
		}}})
	}
}
