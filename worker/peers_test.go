package worker

import (
	"io"
	"net"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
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
