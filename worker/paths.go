package worker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// probeBytes is more than the largest IP packet, so a probe fails on a path with a wrong MTU.
const probeBytes = 64 << 10

// pathServer answers the probes of other workers.
type pathServer struct {
	rpcpb.UnimplementedPathServiceServer
	id string
}

// Echo implements the service.
func (s pathServer) Echo(_ context.Context, r *rpcpb.EchoRequest) (*rpcpb.EchoResponse, error) {
	if r.WorkerId != s.id {
		return nil, status.Errorf(codes.FailedPrecondition, "worker %s answers at this address", s.id)
	}
	return &rpcpb.EchoResponse{Payload: r.Payload}, nil
}

// probePaths probes all workers that the leader names at once, and reports the results.
func (a *agent) probePaths(ctx context.Context, m *rpcpb.Probe) {
	answer := &rpcpb.Probed{JobId: m.JobId, Number: m.Number, Errors: map[string]string{}}
	var mu sync.Mutex
	var probes sync.WaitGroup
	for id, address := range m.Addresses {
		probes.Go(func() {
			text := ""
			if err := a.probePath(ctx, id, address, time.Duration(m.LimitMs)*time.Millisecond); err != nil {
				text = err.Error()
			}
			mu.Lock()
			defer mu.Unlock()
			answer.Errors[id] = text
		})
	}
	if probes.Wait(); ctx.Err() == nil {
		a.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Probed{Probed: answer}})
	}
}

// probePath has an empty and then a large payload echoed on a new connection.
func (a *agent) probePath(ctx context.Context, id, address string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, dialled, err := a.peers.openProbe(address, limit)
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, n := range []int{0, probeBytes} {
		_, err := rpcpb.NewPathServiceClient(conn).Echo(ctx, &rpcpb.EchoRequest{WorkerId: id, Payload: make([]byte, n)})
		switch late, connected := status.Code(err) == codes.DeadlineExceeded, dialled.Load(); {
		case err == nil:
		case late && n > 0:
			return fmt.Errorf("small packets pass, but not %d KiB within %v; check the MTU", n>>10, limit)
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

// reportLink tells the leader now and then what this member has sent to another machine.
func (g *generation) reportLink() {
	l := g.outgoing[allreduce.CrossRing]
	if l == nil {
		l = g.outgoing[allreduce.GangRing]
	}
	if l == nil || time.Since(l.reported.at) < linkPause {
		return
	}
	last, now := l.reported, linkReport{grpclink.MeasureLoad(l.Link), time.Now()}
	if l.reported = now; !last.at.IsZero() && now.Bytes > last.Bytes {
		g.agent.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_LinkLoad{LinkLoad: &rpcpb.LinkLoad{
			JobId: g.assign.JobId, Generation: g.assign.Generation, To: l.to, Bytes: now.Bytes - last.Bytes,
			BusyMs: (now.Busy - last.Busy).Milliseconds(), PeriodMs: now.at.Sub(last.at).Milliseconds(),
		}}})
	}
}
