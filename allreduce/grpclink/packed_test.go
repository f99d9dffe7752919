package grpclink_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce"
)

// TestNarrowFrames counts the bytes that reach the sockets. A payload arrives unchanged even if a
// bit has flipped in a byte that is normally left out.
func TestNarrowFrames(t *testing.T) {
	inBothModes(t, func(t *testing.T, clear bool) {
		random := rand.NewChaCha8([32]byte{})
		overhead := map[bool]int{true: 64, false: 64 + 16}[clear]
		for _, flows := range []int{1, 3} {
			a, b, tap := openTapped(t, clear, flows)
			for i := range 54 {
				n, flips := 4+4*rand.New(random).IntN(1<<(i/3)), i%3 == 0
				words := drawPayload(random, n)
				for at := 0; at < n; at += 4 {
					words[at+3] = byte(int8(words[at+2]) >> 7)
				}
				if flips {
					words[rand.New(random).IntN(n)|3] ^= 1 << (i % 8)
				}
				tap.sent = [allFlows]int{}
				out, sent := &allreduce.Frame{Payload: allreduce.Payload{words}, Narrow: true, Lent: true}, make(chan error, 1)
				go func() { sent <- a.Send(t.Context(), out) }()
				in, err := allreduce.RecvInto(t.Context(), b, make([]byte, []int{0, n, n, n / 4 * 3}[i%4]))
				if err = errors.Join(err, <-sent); err != nil || !in.Proved || !bytes.Equal(in.Payload[0], words) {
					t.Fatalf("%d bytes on %d flows have not arrived (flipped: %t): %v", n, flows, flips, err)
				}
				omitted := n
				for _, written := range tap.sent {
					omitted -= max(0, written-overhead)
				}
				if (omitted == n/4) == flips || out.Omitted != omitted || in.Omitted != omitted {
					t.Errorf("%d of %d bytes were left out (flipped: %t); the ends count %d and %d", omitted, n, flips, out.Omitted, in.Omitted)
				}
			}
		}
	})
}
