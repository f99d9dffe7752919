package grpclink_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"testing"

	"google.golang.org/grpc"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
	"github.com/ringleader-dev/ringleader/allreduce/linktest"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
)

// serveLocal makes a server also listen on its unix socket. stop returns when the socket is closed,
// which Stop alone does not wait for if Serve has not begun.
func serveLocal(t *testing.T, srv *grpc.Server, address string) (stop func()) {
	t.Helper()
	l, err := grpclink.ListenLocal(address)
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(l) }()
	stop = sync.OnceFunc(func() {
		srv.Stop()
		if err := <-served; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			t.Errorf("serve: %v", err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// TestLocalLink runs the conformance suite over unix sockets, with and without shared memory.
func TestLocalLink(t *testing.T) {
	for want, apart := range map[string]bool{"memory": false, "unix": true} {
		t.Run(want, func(t *testing.T) {
			links := grpclink.NewServer()
			links.NoSharedMemory = apart
			addr, srv := serve(t, links)
			serveLocal(t, srv, addr)
			conn := connect(t, addr, append(identitytest.Worker(t, keys).DialOptions(identity.Worker), grpc.WithContextDialer(grpclink.DialContext))...)
			gen := 0
			linktest.Run(t, func(t *testing.T) (a, b allreduce.Link) {
				gen++
				a, b = pair(t, links, conn, hello(gen, 2), nil)
				if grpclink.Path(a) != want || grpclink.Path(b) != want {
					t.Fatalf("link through %s and %s, want %s", grpclink.Path(a), grpclink.Path(b), want)
				}
				return a, b
			})
		})
	}
}

// TestDialChooses checks that DialContext prefers the unix socket and falls back to TCP.
func TestDialChooses(t *testing.T) {
	links := grpclink.NewServer()
	addr, srv := serve(t, links)
	dial := func(want string) {
		t.Helper()
		c, err := grpclink.DialContext(t.Context(), addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if got := c.RemoteAddr().Network(); got != want {
			t.Errorf("connection over %s, want %s", got, want)
		}
	}
	dial("tcp")
	stop := serveLocal(t, srv, addr)
	dial("unix")
	if l, err := grpclink.ListenLocal(addr); err == nil {
		t.Errorf("a second listener took the name: %v", l.Close())
	}
	stop()
	// Another process may have taken the TCP port, but none has the socket's name.
	if c, err := grpclink.DialContext(t.Context(), addr); err == nil {
		if c.RemoteAddr().Network() == "unix" {
			t.Error("connection to a server that has stopped")
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestCubicIsForTCP checks that UseCubic returns listeners of other networks unchanged.
func TestCubicIsForTCP(t *testing.T) {
	l, err := net.Listen("unix", fmt.Sprintf("@ringleader/test of process %d", os.Getpid()))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if got := grpclink.UseCubic(l); got != l {
		t.Errorf("listener became %v", got)
	}
}
