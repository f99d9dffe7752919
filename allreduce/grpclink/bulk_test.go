package grpclink_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"testing"

	"google.golang.org/grpc"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
	"github.com/ringleader-dev/ringleader/allreduce/linktest"
	"github.com/ringleader-dev/ringleader/internal/gate"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
)

// recorder is a listener that records what its connections receive.
type recorder struct {
	net.Listener
	mu       sync.Mutex
	received bytes.Buffer
}

type recordedConn struct {
	net.Conn
	r *recorder
}

func (r *recorder) Accept() (net.Conn, error) {
	c, err := r.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return recordedConn{c, r}, nil
}

func (c recordedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	c.r.received.Write(p[:n])
	return n, err
}

// contains reports whether a connection has received text.
func (r *recorder) contains(text []byte) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return bytes.Contains(r.received.Bytes(), text)
}

// serveBulk serves links with bulk connections behind one port, as workers do.
func serveBulk(t *testing.T, links *grpclink.Server) (port *recorder, dial grpclink.DialBulk) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("listen: %v", err)
	}
	port = &recorder{Listener: l}
	who, guard := identitytest.Worker(t, keys), identity.NewGuard(nil, nil)
	workers := []identity.Role{identity.Worker}
	g := gate.New(port, l.Addr(), who, map[string][]identity.Role{identity.GRPC: workers, identity.Ring: workers}, guard)
	srv := grpc.NewServer(append(who.ServerOptions(guard, identity.Worker), grpclink.ServerOptions()...)...)
	links.Register(srv)
	var serving sync.WaitGroup
	serving.Go(func() { _ = srv.Serve(g.Listener(identity.GRPC)) })
	links.ServeBulk(g.Listener(identity.Ring))
	t.Cleanup(func() {
		links.Close()
		srv.Stop()
		if err := g.Close(); err != nil {
			t.Errorf("close port: %v", err)
		}
		links.AwaitBulk()
		serving.Wait()
	})
	return port, func(ctx context.Context) (net.Conn, error) {
		raw, err := grpclink.DialTCP(ctx, l.Addr().String())
		if err != nil {
			return nil, err
		}
		return who.Connect(ctx, raw, identity.Ring, identity.Worker, "")
	}
}

func TestBulkLink(t *testing.T) {
	links := grpclink.NewServer()
	port, dial := serveBulk(t, links)
	conn := connect(t, port.Addr().String())
	gen := 0
	linktest.Run(t, func(t *testing.T) (a, b allreduce.Link) {
		gen++
		h := hello(gen, 2)
		h.Clear = gen%2 == 0 // the suite tests each end of a link once
		a, b = pair(t, links, conn, h, dial)
		if out, in := grpclink.Path(a), grpclink.Path(b); out != "tcp" || in != "tcp" {
			t.Errorf("frames leave through %q and arrive through %q, want a connection of their own", out, in)
		}
		return a, b
	})
}

// TestPayloadsAreSealed checks what a listener on the network reads.
func TestPayloadsAreSealed(t *testing.T) {
	for _, clear := range []bool{false, true} {
		links := grpclink.NewServer()
		port, dial := serveBulk(t, links)
		h := hello(1, 0)
		h.Clear = clear
		a, b := pair(t, links, connect(t, port.Addr().String()), h, dial)
		text := []byte("a gradient that nobody else may read")
		if err := a.Send(t.Context(), &allreduce.Frame{Payload: allreduce.Payload{text[:9], text[9:]}}); err != nil {
			t.Fatal(err)
		}
		f, err := b.Recv(t.Context())
		if err != nil || !bytes.Equal(bytes.Join(f.Payload, nil), text) {
			t.Fatalf("received %v, %v", f, err)
		}
		if got := port.contains(text); got != clear {
			t.Errorf("clear %v: payload is readable on the network: %v", clear, got)
		}
		_, _ = a.Close(errors.New("test is over")), b.Close(errors.New("test is over"))
	}
}

// TestStreamWithoutBulk checks that frames travel through the stream if no bulk connection opens.
func TestStreamWithoutBulk(t *testing.T) {
	links := grpclink.NewServer()
	port, _ := serveBulk(t, links)
	a, b := pair(t, links, connect(t, port.Addr().String()), hello(1, 0), func(context.Context) (net.Conn, error) { return nil, errors.New("refused") })
	if path := grpclink.Path(a); path != "stream" {
		t.Errorf("path %q, want stream", path)
	}
	if err := a.Send(t.Context(), &allreduce.Frame{Tag: allreduce.Tag{Chunk: 5}}); err != nil {
		t.Fatal(err)
	}
	if f, err := b.Recv(t.Context()); err != nil || f.Tag.Chunk != 5 {
		t.Errorf("received %v, %v", f, err)
	}
	_, _ = a.Close(nil), b.Close(nil)
}

// TestCutBulkConnection checks that a link ends when only its bulk connection breaks, and that the
// next link has a new one.
func TestCutBulkConnection(t *testing.T) {
	links := grpclink.NewServer()
	port, dial := serveBulk(t, links)
	conn := connect(t, port.Addr().String())
	var bulk net.Conn
	open := func(gen int) (a, b allreduce.Link) {
		a, b = pair(t, links, conn, hello(gen, 0), func(ctx context.Context) (c net.Conn, err error) {
			bulk, err = dial(ctx)
			return bulk, err
		})
		if err := a.Send(t.Context(), &allreduce.Frame{}); err != nil {
			t.Fatal(err)
		}
		if _, err := b.Recv(t.Context()); err != nil || grpclink.Path(a) != "tcp" {
			t.Fatalf("link %d: path %q, received with error %v", gen, grpclink.Path(a), err)
		}
		return a, b
	}
	a, b := open(1)
	_ = bulk.Close()
	if _, err := b.Recv(t.Context()); err == nil {
		t.Error("received a frame through a closed connection")
	}
	for _, l := range []allreduce.Link{a, b} {
		<-l.Done()
		if fault := (*allreduce.Fault)(nil); errors.As(l.Err(), &fault) || errors.Is(l.Err(), allreduce.ErrPlanned) {
			t.Errorf("link ended with %v, want an error of the transport", l.Err())
		}
	}
	a, b = open(2)
	_, _ = a.Close(nil), b.Close(nil)
}
