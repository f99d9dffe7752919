package grpclink

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// TestSharesFollowTheRates: with flows of drawn rates, frames take little longer than the sum of
// the rates allows, also after the rates have changed.
func TestSharesFollowTheRates(t *testing.T) {
	random, payload := rand.New(rand.NewPCG(1, 2)), make([]byte, 512<<10)
	s, busy := newShares(), make([]time.Duration, maxFlows)
	for range 30 {
		rates, sum := slices.Repeat([]float64{12.5e6}, maxFlows), 0.0
		for range random.IntN(5) {
			rates[random.IntN(maxFlows)] = 12.5e6 / float64(2+random.IntN(20))
		}
		const frames = 4000
		var seconds [2 * frames]float64
		for frame := range seconds {
			for i, piece := range s.cut(payload, maxFlows) {
				took := float64(len(piece)) / rates[i]
				busy[i], seconds[frame] = busy[i]+time.Duration(took*1e9), max(seconds[frame], took)
			}
			s.adapt(busy)
		}
		for _, rate := range rates {
			sum += rate
		}
		if worst := float64(len(payload)) / slices.Max(seconds[frames:]); worst < 0.75*sum {
			t.Errorf("rates %v: the link carries %.0f with weights %.2f", rates, worst, s.weights)
		}
	}
}

// TestIdleFlowsAreNotFast: flows of one rate keep equal shares, however few of them carry the
// frames. A flow that really is slow is still found.
func TestIdleFlowsAreNotFast(t *testing.T) {
	payload := make([]byte, 512<<10)
	for _, c := range []struct {
		counts   []int // of the pieces of successive frames
		slowdown int   // of the first flow
	}{
		{[]int{2}, 1},
		{[]int{4}, 1},
		{[]int{2, 2, 4, 8}, 1},
		{[]int{1, 1, 1, 8}, 1},
		{[]int{4}, 10},
		{[]int{4, 8}, 10},
	} {
		s := newShares()
		busy := make([]time.Duration, maxFlows)
		for _, count := range slices.Repeat(c.counts, 2000) {
			for i, piece := range s.cut(payload, count) {
				took := 10 * len(piece)
				if i == 0 {
					took *= c.slowdown
				}
				busy[i] += time.Duration(took)
			}
			s.adapt(busy)
		}
		if s.isSlow(0) != (c.slowdown > 1) || slices.Min(s.weights[1:]) < 1 {
			t.Errorf("%+v: the weights are %.2f", c, s.weights)
		}
	}
}

// TestEqualShares pins the pieces of flows with equal weights.
func TestEqualShares(t *testing.T) {
	s, payload := newShares(), make([]byte, allreduce.MaxPayload)
	for n := 0; n <= len(payload); n += 1 + n/999 {
		for count := 2; count <= maxFlows; count++ {
			size, pieces := (n/count+64)&^63, s.cut(payload[:n], count)
			for i, piece := range pieces[:count] {
				if want := min((i+1)*size, n) - min(i*size, n); len(piece) != want {
					t.Fatalf("piece %d of %d of %d bytes has %d, want %d", i, count, n, len(piece), want)
				}
			}
		}
	}
}

// TestUnequalPieces sends frames with drawn shares over TCP, in bursts and without.
func TestUnequalPieces(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	sender, receiver := newFlowSender(nil), &flowReceiver{}
	sender.measured = time.Now().Add(time.Hour) // so that the drawn weights stay
	sender.flows, sender.openFlow = nil, func(context.Context, int) (*bulkSender, error) { return nil, errors.New("refused") }
	defer sender.close(true)
	defer receiver.close()
	for number := range maxFlows {
		out, dialled := net.Dial("tcp", l.Addr().String())
		in, accepted := l.Accept()
		if err := errors.Join(dialled, accepted); err != nil {
			t.Fatal(err)
		}
		_ = out.(*net.TCPConn).SetWriteBuffer(64 << 10) // so that writes have to wait
		sender.addFlow(&bulkSender{bulkConn: &bulkConn{Conn: out, raw: out}})
		receiver.addFlow(number, newBulkReceiver(&bulkConn{Conn: in, raw: in}))
	}
	source := rand.NewChaCha8([32]byte{})
	random, total := rand.New(source), 0
	for range 40 {
		for i, flow := range sender.flows {
			sender.shares.weights[i], flow.bursts = 1/float64(int(4)<<random.IntN(7)), random.IntN(2) == 0
		}
		payload, sent := make([]byte, 2*minPiece+random.IntN(1<<20)), make(chan error, 1)
		_, _ = source.Read(payload) // never fails
		go func() { sent <- sender.send(t.Context(), &allreduce.Frame{Payload: allreduce.Payload{payload}}) }()
		f, err := receiver.receive(t.Context(), nil)
		if err != nil || <-sent != nil || !bytes.Equal(f.Payload[0], payload) {
			t.Fatalf("%d bytes with weights %v have not arrived: %v", len(payload), sender.shares.weights, err)
		}
		total += len(payload)
	}
	// The last acknowledgements may be on their way.
	if load := MeasureLoad(&link{bulkOut: sender}); sender.cutBytes.Load() != int64(total) || int(load.Bytes) < total/2 {
		t.Errorf("of %d bytes, %d were cut and %d acknowledged", total, sender.cutBytes.Load(), load.Bytes)
	}
}
