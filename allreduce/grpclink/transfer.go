package grpclink

import (
	"context"
	"fmt"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// DialTransfer opens a link outside of a ring, which calls the given gRPC method of the peer. The
// peer's handler uses ServeTransfer. Workers copy the state of a job over such links. On the same
// machine, the peer sends frames through shared memory. DialTransfer does not wait for a peer that
// is unreachable. ctx limits only the opening of the link. The connection must outlive the link.
func DialTransfer(ctx context.Context, conn *grpc.ClientConn, method string) (allreduce.Link, error) {
	receiveThrough := func(l *link, _ metadata.MD, m *sharedMemory) { l.sharedIn = newFrameQueue(m) }
	call, memory, withdraw := offerMemory(ctx)
	defer withdraw()
	l, err := openLink(call, conn, method, memory, receiveThrough)
	if err != nil {
		return nil, fmt.Errorf("open link to %s: %w", conn.Target(), err)
	}
	return l, nil
}

// ServeTransfer is the handler's end of a link that a peer opened with DialTransfer. It runs do on
// the link, sends the returned error to the peer as the link's cause, and returns when the link has
// ended.
func (s *Server) ServeTransfer(st grpc.ServerStream, do func(context.Context, allreduce.Link) error) error {
	l := newLink(st, networkOf(st.Context()))
	accepted := metadata.Pairs(keyVersion, version)
	if l.sharedOut = newFrameQueue(s.openOfferedMemory(st.Context(), readWrite)); l.sharedOut != nil {
		accepted.Set(keyMemory, memoryShared)
	}
	if err := st.SendHeader(accepted); err != nil {
		return err
	}
	var served sync.WaitGroup
	served.Go(l.serveStream)
	defer served.Wait()
	return l.Close(do(st.Context(), l))
}
