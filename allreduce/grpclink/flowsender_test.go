package grpclink

import (
	"context"
	"net"
	"runtime"
	"slices"
	"testing"
)

// TestPieceSizes: small pieces are only for a network that is slower than the sender.
func TestPieceSizes(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	idle, backlogged := new(net.TCPConn), new(tape) // see probeSocket
	for _, c := range []struct {
		socket             net.Conn
		cores, kib, pieces int
	}{
		{idle, 2, 512, 1},
		{idle, 8, 255, 1},
		{idle, 8, 256, 2},
		{idle, 8, 512, 4},
		{idle, 8, 4096, 8},
		{backlogged, 2, 31, 1},
		{backlogged, 2, 128, 8},
		{backlogged, 8, 128, 8},
	} {
		runtime.GOMAXPROCS(c.cores)
		s := newFlowSender(&bulkSender{bulkConn: &bulkConn{raw: c.socket}})
		s.openFlow = func(context.Context, int) (*bulkSender, error) { return nil, net.ErrClosed }
		if got := s.countPieces(slices.Repeat(s.flows, maxFlows), c.kib<<10); got != c.pieces {
			t.Errorf("%d KiB on %d cores, backlog %t: %d pieces, want %d", c.kib, c.cores, c.socket == backlogged, got, c.pieces)
		}
	}
}
