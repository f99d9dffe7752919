package grpclink

import (
	"io"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/mem"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

// channelStream is one end of a stream in memory.
type channelStream struct{ in, out chan mem.Buffer }

func (s channelStream) SendMsg(m any) error {
	s.out <- m.(*message).out
	return nil
}

func (s channelStream) RecvMsg(m any) error {
	b, ok := <-s.in
	if !ok {
		return io.EOF
	}
	return m.(*message).parseMessage(mem.BufferSlice{b})
}

// TestSilentBulkConnection checks that heartbeats do not hide a bulk connection that delivers
// nothing, and that they count while it is idle or slow.
func TestSilentBulkConnection(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		there, back := make(chan mem.Buffer, 1), make(chan mem.Buffer, 1)
		a, b := newLink(channelStream{back, there}, pathTCP), newLink(channelStream{there, back}, pathTCP)
		out, fromA := net.Pipe()
		toB, in := net.Pipe()
		a.bulkOut = newFlowSender(&bulkSender{bulkConn: &bulkConn{Conn: out, raw: out}})
		b.receiveThroughBulk(0, newBulkReceiver(&bulkConn{Conn: in, raw: in}))
		go a.serveStream()
		go b.serveStream()
		defer func() { close(there); close(back) }()

		heartbeat := uint64(0)
		check := func(when string, want bool) {
			t.Helper()
			synctest.Wait()
			heartbeat++
			a.SendHeartbeat(heartbeat)
			synctest.Wait()
			if got := b.Heartbeat() == heartbeat; got != want {
				t.Errorf("%s: heartbeat counts: %t, want %t", when, got, want)
			}
		}
		deliver := func(n int64) {
			if _, err := io.CopyN(toB, fromA, n); err != nil {
				t.Fatal(err)
			}
		}
		// The errors of these calls show in the checks.
		send := func() { _ = a.Send(t.Context(), &allreduce.Frame{Payload: allreduce.Payload{{1, 2}}}) }
		receive := func() { _, _ = b.Recv(t.Context()) }

		go send()
		check("the receiver computes", true)
		go receive()
		check("nothing arrives", false)
		deliver(bulkHeader)
		check("the header has arrived", true)
		check("the payload does not follow", false)
		deliver(2)
		check("the frame has arrived", true)
		go receive()
		check("the sender computes", true)
		go send()
		check("the second frame does not arrive", false)
	})
}
