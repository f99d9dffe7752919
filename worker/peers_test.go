package worker

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/test/bufconn"

	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

// The leader can report a slow link in gRPC streams only if the worker measures their socket.
func TestStreamsHaveALoad(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer l.Close()
	p := newPeers(identitytest.Worker(t, identity.New()), nil)
	near, err := p.dialForGRPC(t.Context(), l.Addr().String())
	must(err)
	defer near.Close()
	far, err := l.Accept()
	must(err)
	defer far.Close()
	const size = 1000
	// The answer acknowledges the bytes.
	for _, ends := range [][2]net.Conn{{near, far}, {far, near}} {
		_, err = ends[0].Write(make([]byte, size))
		must(err)
		_, err = io.ReadFull(ends[1], make([]byte, size))
		must(err)
	}
	if load := p.measureStreams(l.Addr().String()); load.Bytes < size {
		t.Errorf("a load of %d bytes, expected at least %d", load.Bytes, size)
	}
	p.close()
	if load := p.measureStreams(l.Addr().String()); load.Bytes != 0 {
		t.Errorf("the next generation begins with a load of %d bytes", load.Bytes)
	}
}

// fullConn is a socket whose peer can stop reading. Writes then block until it is closed.
type fullConn struct {
	net.Conn
	isFull atomic.Bool
	closed chan struct{}
	once   sync.Once
}

func (c *fullConn) Write(p []byte) (int, error) {
	if c.isFull.Load() {
		<-c.closed
	}
	return c.Conn.Write(p)
}

func (c *fullConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// A neighbour that has stopped reading must not delay the next generation.
func TestClosingSkipsAFullSocket(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		who := identitytest.Worker(t, identity.New())
		l := bufconn.Listen(1 << 16)
		server := grpc.NewServer(who.ServerOptions(identity.NewGuard(nil, nil), identity.Worker)...)
		defer server.Stop()
		go server.Serve(l) // until Stop
		socket := &fullConn{closed: make(chan struct{})}
		p := newPeers(who, func(ctx context.Context, _ string) (_ net.Conn, err error) {
			socket.Conn, err = l.DialContext(ctx)
			return socket, err
		})
		conn, err := p.conn("neighbour")
		if err != nil {
			t.Fatal(err)
		}
		conn.Connect()
		synctest.Wait()
		if state := conn.GetState(); state != connectivity.Ready {
			t.Errorf("the connection is %v", state)
		}
		socket.isFull.Store(true)
		began := time.Now() // on the test's own clock
		p.close()
		if took := time.Since(began); took != farewellLimit {
			t.Errorf("closing took %v, expected %v", took, farewellLimit)
		}
	})
}
