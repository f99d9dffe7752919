package grpclink

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/mem"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

// stalledLink has four flows in memory. One delivers a part of its first piece, and the rest only
// after resume is closed.
func stalledLink(t *testing.T, sealed bool, stalled int) (a, b *link, resume chan struct{}) {
	there, back, resume := make(chan mem.Buffer, 1), make(chan mem.Buffer, 1), make(chan struct{})
	a, b = newLink(channelStream{back, there}, pathTCP), newLink(channelStream{there, back}, pathTCP)
	for flow := range 4 {
		wrap := func(c net.Conn) *bulkConn {
			end := &bulkConn{Conn: c, raw: c}
			if sealed {
				end.seal = &sealer{export: func(_ string, _ []byte, n int) ([]byte, error) { return bytes.Repeat([]byte{byte(flow)}, n), nil }}
			}
			return end
		}
		out, fromA := net.Pipe()
		toB, in := net.Pipe()
		go func() { // until the link closes its ends
			if flow == stalled {
				_, _ = io.CopyN(toB, fromA, 1000)
				<-resume
			}
			_, _ = io.Copy(toB, fromA)
		}()
		if sender := (&bulkSender{bulkConn: wrap(out)}); flow == 0 {
			a.bulkOut = newFlowSender(sender)
		} else {
			a.bulkOut.addFlow(sender)
		}
		b.receiveThroughBulk(flow, newBulkReceiver(wrap(in)))
	}
	a.bulkOut.openFlow = func(context.Context, int) (*bulkSender, error) { return nil, errors.New("refused") }
	go a.serveStream()
	go b.serveStream()
	t.Cleanup(func() { close(there); close(back) })
	return a, b, resume
}

// TestStalledFlow: heartbeats do not hide one flow that delivers nothing. If both ends give up
// their calls meanwhile, the next calls complete the frame, also with a short frame and with other
// memory.
func TestStalledFlow(t *testing.T) {
	payload := make([]byte, 256<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(payload) // never fails
	for i := range 2 * 4 {
		faketime.Test(t, func(t *testing.T) {
			a, b, resume := stalledLink(t, i%2 == 0, i/2)
			ctx, interrupt := context.WithCancel(t.Context())
			ended, abandoned := make(chan error, 2), make([]byte, len(payload))
			go func() { ended <- a.Send(ctx, &allreduce.Frame{Payload: allreduce.Payload{payload}}) }()
			go func() { _, err := b.RecvInto(ctx, abandoned); ended <- err }()
			for heartbeat := range uint64(3) {
				synctest.Wait()
				a.SendHeartbeat(heartbeat + 1)
			}
			if synctest.Wait(); b.Heartbeat() != 1 {
				t.Errorf("case %d: heartbeat %d counts, want only the first", i, b.Heartbeat())
			}
			interrupt()
			if first, second := <-ended, <-ended; !errors.Is(first, context.Canceled) || !errors.Is(second, context.Canceled) {
				t.Fatalf("case %d: the calls end with %v and %v", i, first, second)
			}
			clear(abandoned)
			close(resume)
			go func() { ended <- a.Send(t.Context(), &allreduce.Frame{Payload: allreduce.Payload{payload[:3]}}) }()
			for _, want := range [][]byte{payload, payload[:3]} {
				if f, err := b.RecvInto(t.Context(), make([]byte, len(want))); err != nil || !bytes.Equal(f.Payload[0], want) {
					t.Fatalf("case %d: the frame of %d bytes has not arrived: %v", i, len(want), err)
				}
			}
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
	}
}
