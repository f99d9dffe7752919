package worker

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
	"github.com/ringleader-dev/ringleader/internal/testkit/memnet"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// pacedConn receives 1,000 bytes after each pause, and nothing after its last byte.
type pacedConn struct {
	net.Conn
	pause time.Duration
	left  int
}

func (c *pacedConn) Read(b []byte) (int, error) {
	for {
		<-time.After(c.pause)
		n, err := c.Conn.Read(b[:min(len(b), 1000)])
		if c.left -= n; c.left > 0 || err != nil {
			return n, err
		}
	}
}

func TestProbesTellSlowFromBroken(t *testing.T) {
	paths := map[string]struct {
		pause time.Duration
		bytes int
		want  string
	}{
		"fast:1":    {0, 1 << 20, ""},
		"fast:2":    {0, 0, "a connection opens, but no handshake passes"},
		"slow:1":    {400 * time.Millisecond, 1 << 20, ""},
		"slow:2":    {6 * time.Second, 1 << 20, ""}, // its neighbour fills the link
		"stalled:1": {0, 10_000, "small packets pass, but not 16 KiB"},
	}
	faketime.Test(t, func(t *testing.T) {
		network, self, addresses := memnet.New(), identitytest.Worker(t, identity.New()), map[string]string{}
		for address := range paths {
			l, err := network.Listen(address)
			noError(t, err)
			server := grpc.NewServer(self.ServerOptions(identity.NewGuard(nil, nil), identity.Worker)...)
			rpcpb.RegisterPathServiceServer(server, pathServer{id: address})
			go func() { _ = server.Serve(l) }() // until Stop
			defer server.Stop()
			addresses[address] = address
		}
		p := newPeers(self, func(ctx context.Context, to string) (net.Conn, error) {
			c, err := network.Dialer("prober")(ctx, to)
			return &pacedConn{c, paths[to].pause, paths[to].bytes}, err
		})
		found := p.probeAll(t.Context(), addresses, 5*time.Second)
		for address, path := range paths {
			if got, ok := found[address]; !ok || !strings.HasPrefix(got, path.want) || (got == "") != (path.want == "") {
				t.Errorf("%s: %q, want %q", address, got, path.want)
			}
		}
		<-time.After(time.Minute) // of the simulated clock, so that the last pauses end
	})
}
