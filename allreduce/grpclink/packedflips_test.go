package grpclink

import (
	"bytes"
	"net"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// tape is a connection that returns what was written to it.
type tape struct {
	net.Conn
	content bytes.Buffer
}

func (c *tape) Read(p []byte) (int, error)  { return c.content.Read(p) }
func (c *tape) Write(p []byte) (int, error) { return c.content.Write(p) }

func (*tape) SetReadDeadline(time.Time) error  { return nil }
func (*tape) SetWriteDeadline(time.Time) error { return nil }

func TestEveryFlipOfAPackedFrameIsRefused(t *testing.T) {
	words := bytes.Repeat([]byte{1, 2, 3, 0}, 40)
	for _, clear := range []bool{false, true} {
		transmit := func(change func(record []byte)) error {
			wire := new(tape)
			open := func() *bulkConn {
				c := &bulkConn{raw: wire}
				if !clear {
					c.seal = &sealer{export: func(_ string, _ []byte, n int) ([]byte, error) { return make([]byte, n), nil }}
				}
				return c
			}
			sender := bulkSender{bulkConn: open()}
			for range 2 { // the second frame completes a first one that seems longer
				if err := sender.send(t.Context(), &allreduce.Frame{Payload: allreduce.Payload{words}, Narrow: true}); err != nil {
					t.Fatal(err)
				}
			}
			change(wire.content.Bytes()[:wire.content.Len()/2])
			_, err := newBulkReceiver(open()).receive(t.Context(), nil)
			return err
		}
		bits := 0
		if err := transmit(func(record []byte) { bits = 8 * len(record) }); err != nil {
			t.Fatal(err)
		}
		for bit := range bits {
			if transmit(func(record []byte) { record[bit/8] ^= 1 << (bit % 8) }) == nil {
				t.Errorf("in clear %t: a frame with bit %d flipped was accepted", clear, bit)
			}
		}
	}
}
