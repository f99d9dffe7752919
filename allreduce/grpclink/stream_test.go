package grpclink_test

import (
	"testing"

	"google.golang.org/grpc"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
	"github.com/ringleader-dev/ringleader/allreduce/linktest"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
)

// pairInStream opens a link with DialStream.
func pairInStream(t *testing.T, links *grpclink.Server, conn *grpc.ClientConn, h grpclink.Hello) (a, b allreduce.Link) {
	t.Helper()
	result := make(chan dialled, 1)
	go func() {
		l, err := grpclink.DialStream(t.Context(), conn, h)
		result <- dialled{l, err}
	}()
	b, err := links.Accept(t.Context(), h)
	if err != nil {
		t.Fatalf("accept: %v", err)
	}
	d := <-result
	if d.err != nil {
		t.Fatalf("dial: %v", d.err)
	}
	return d.link, b
}

// TestDialStream runs the conformance suite against an acceptor that would share memory.
func TestDialStream(t *testing.T) {
	for want, dial := range map[string]grpc.DialOption{
		"unix":   grpc.WithContextDialer(grpclink.DialContext),
		"stream": grpc.WithContextDialer(grpclink.DialTCP),
	} {
		t.Run(want, func(t *testing.T) {
			links := grpclink.NewServer()
			addr, srv := serve(t, links)
			serveLocal(t, srv, addr)
			conn := connect(t, addr, append(identitytest.Worker(t, keys).DialOptions(identity.Worker), dial)...)
			gen := 0
			linktest.Run(t, func(t *testing.T) (a, b allreduce.Link) {
				gen++
				a, b = pairInStream(t, links, conn, hello(gen, 2))
				if grpclink.Path(a) != want || grpclink.Path(b) != want {
					t.Fatalf("link through %s and %s, expected %s", grpclink.Path(a), grpclink.Path(b), want)
				}
				if isTLS := want == "stream"; allreduce.ProvesFrames(a) != isTLS {
					t.Fatalf("frames need no CRC: %t, expected %t", !isTLS, isTLS)
				}
				return a, b
			})
		})
	}
}
