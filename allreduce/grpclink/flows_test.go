package grpclink_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
	"github.com/ringleader-dev/ringleader/allreduce/linktest"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

const (
	allFlows   = 8
	largeFrame = 512 << 10
)

// wiretap has the flows of one link. They tell nothing of a backlog, so the link always wants all.
type wiretap struct {
	refused int // number of the first flow that does not connect

	mu     sync.Mutex
	flows  []net.Conn
	sent   [allFlows]int
	tamper func(flow int, record []byte) error // writes a record instead of the flow; may be nil
}

type tappedFlow struct {
	net.Conn
	tap    *wiretap
	number int
}

func (f tappedFlow) Write(p []byte) (int, error) {
	f.tap.mu.Lock()
	f.tap.sent[f.number] += len(p)
	tamper := f.tap.tamper
	f.tap.mu.Unlock()
	if tamper != nil {
		return len(p), tamper(f.number, bytes.Clone(p))
	}
	return f.Conn.Write(p)
}

func (w *wiretap) setTamper(tamper func(flow int, record []byte) error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tamper = tamper
}

func (w *wiretap) write(flow int, record []byte) error {
	_, err := w.flows[flow].Write(record)
	return err
}

// openTapped returns a link that has opened its flows, up to the refused one.
func openTapped(t *testing.T, clear bool, refused int) (a, b allreduce.Link, tap *wiretap) {
	t.Helper()
	links := grpclink.NewServer()
	port, _ := serveBulk(t, links)
	who, h := identitytest.Worker(t, keys), hello(1, 0)
	tap, h.Clear = &wiretap{refused: refused}, clear
	a, b = pair(t, links, connect(t, port.Addr().String()), h, func(ctx context.Context) (net.Conn, error) {
		tap.mu.Lock()
		number := len(tap.flows)
		tap.mu.Unlock()
		if number == tap.refused {
			return nil, errors.New("refused")
		}
		raw, err := grpclink.DialTCP(ctx, port.Addr().String())
		if err != nil {
			return nil, err
		}
		tap.mu.Lock()
		tap.flows = append(tap.flows, raw)
		tap.mu.Unlock()
		return who.Connect(ctx, tappedFlow{raw, tap, number}, identity.Ring, identity.Worker, "")
	})
	t.Cleanup(func() { _, _ = a.Close(errors.New("test is over")), b.Close(errors.New("test is over")) })
	exchange(t, a, b, make([]byte, 32<<10), nil)
	for deadline := time.Now().Add(time.Minute); grpclink.CountFlows(a).Flows < refused; exchange(t, a, b, nil, nil) {
		if time.Now().After(deadline) {
			t.Fatalf("%+v, want %d flows", grpclink.CountFlows(a), refused)
		}
	}
	return a, b, tap
}

// exchange sends a payload, and checks that it arrives.
func exchange(t *testing.T, a, b allreduce.Link, payload, into []byte) {
	t.Helper()
	tag, sent := allreduce.Tag{Chunk: uint32(len(payload))}, make(chan error, 1)
	go func() { sent <- a.Send(t.Context(), &allreduce.Frame{Tag: tag, Payload: allreduce.Payload{payload}}) }()
	f, err := allreduce.RecvInto(t.Context(), b, into)
	if err = errors.Join(err, <-sent); err != nil || f.Check(tag, len(payload)) != nil || !bytes.Equal(f.Payload[0], payload) {
		t.Fatalf("a payload of %d bytes has not arrived: %v", len(payload), err)
	}
}

func drawPayload(random *rand.ChaCha8, n int) []byte {
	payload := make([]byte, n)
	_, _ = random.Read(payload) // never fails
	return payload
}

func inBothModes(t *testing.T, test func(t *testing.T, clear bool)) {
	for name, clear := range map[string]bool{"encrypted": false, "in clear": true} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t, clear) })
	}
}

func TestLinkWithFlows(t *testing.T) {
	slowtest.Mark(t)
	inBothModes(t, func(t *testing.T, clear bool) {
		linktest.Run(t, func(t *testing.T) (a, b allreduce.Link) {
			a, b, _ = openTapped(t, clear, allFlows)
			return a, b
		})
	})
}

// TestPieces: payloads of any length arrive on the flows that have opened, and large ones are
// spread evenly.
func TestPieces(t *testing.T) {
	inBothModes(t, func(t *testing.T, clear bool) {
		random := rand.NewChaCha8([32]byte{})
		for _, flows := range []int{1, 3, allFlows} {
			a, b, tap := openTapped(t, clear, flows)
			for i := range 40 {
				n := rand.New(random).IntN(1 << (i % 20))
				exchange(t, a, b, drawPayload(random, n), make([]byte, n*(i%2)))
			}
			tap.sent = [allFlows]int{}
			exchange(t, a, b, drawPayload(random, allreduce.MaxPayload), nil)
			for flow, n := range tap.sent[:flows] {
				if share := float64(n*flows) / allreduce.MaxPayload; share < .99 || share > 1.01 {
					t.Errorf("flow %d of %d has carried %d bytes of %d", flow, flows, n, allreduce.MaxPayload)
				}
			}
			if got := grpclink.CountFlows(a); got.Flows != flows || (got.SpreadBytes > allreduce.MaxPayload) != (flows > 1) {
				t.Errorf("%+v, want %d flows", got, flows)
			}
		}
	})
}

// TestWrongPiece changes each byte of a piece's header and one of its payload, repeats a piece, and
// swaps two between flows. The link must end without a frame.
func TestWrongPiece(t *testing.T) {
	slowtest.Mark(t)
	type attack func(tap *wiretap, flow, offset int, record []byte) error
	flip := func(victim, at int) attack {
		return func(tap *wiretap, flow, offset int, record []byte) error {
			if flow == victim && at >= offset && at < offset+len(record) {
				record[at-offset] ^= 2
			}
			return tap.write(flow, record)
		}
	}
	swap := func(a, b int) attack {
		return func(tap *wiretap, flow, _ int, record []byte) error {
			if flow == a || flow == b {
				flow = a + b - flow
			}
			return tap.write(flow, record)
		}
	}
	inBothModes(t, func(t *testing.T, clear bool) {
		attacks := map[string]attack{"swap 1 and 2": swap(1, 2), "swap 0 and 3": swap(0, 3)}
		for at := range 65 {
			attacks[fmt.Sprint("first flow, byte ", at)], attacks[fmt.Sprint("third flow, byte ", at)] = flip(0, at), flip(2, at)
		}
		var all sync.WaitGroup // each link waits a second for its peer's reason
		for name, change := range attacks {
			a, b, tap := openTapped(t, clear, 4)
			var offsets [allFlows]int
			tap.setTamper(func(flow int, record []byte) error {
				offsets[flow] += len(record)
				return change(tap, flow, offsets[flow]-len(record), record)
			})
			all.Go(func() { wantNoFrame(t, name, a, b) })
		}
		all.Wait()

		a, b, tap := openTapped(t, clear, 4)
		var first []byte
		tap.setTamper(func(flow int, record []byte) error {
			if flow == 1 {
				first = append(first, record...)
			}
			return tap.write(flow, record)
		})
		exchange(t, a, b, make([]byte, 64<<10), nil)
		tap.setTamper(nil)
		if err := tap.write(1, first); err != nil {
			t.Fatal(err)
		}
		wantNoFrame(t, "repeated", a, b) // with the tag and the length of the repeated piece
	})
}

// wantNoFrame sends two frames, so that a piece whose length has grown is complete too.
func wantNoFrame(t *testing.T, attack string, a, b allreduce.Link) {
	t.Helper()
	var sending sync.WaitGroup
	sending.Go(func() {
		for _, n := range []int{64 << 10, 1 << 20} {
			// The link may end meanwhile.
			_ = a.Send(t.Context(), &allreduce.Frame{Tag: allreduce.Tag{Chunk: 64 << 10}, Payload: allreduce.Payload{make([]byte, n)}})
		}
	})
	if f, err := b.Recv(t.Context()); err == nil || b.Err() == nil {
		t.Errorf("%s: received a frame: %t; the link has ended with %v", attack, f != nil, b.Err())
	}
	_ = a.Close(errors.New("test is over"))
	sending.Wait()
}

// TestCutFlow: a link ends when any one flow is cut, also if no piece travels there.
func TestCutFlow(t *testing.T) {
	slowtest.Mark(t)
	var all sync.WaitGroup
	for i := range 2 * 4 {
		all.Go(func() {
			flow, idle := i/2, i%2 == 0
			t.Run(fmt.Sprintf("flow %d, idle %t", flow, idle), func(t *testing.T) {
				a, b, tap := openTapped(t, false, 4)
				_ = tap.flows[flow].Close()
				if !idle {
					go a.Send(t.Context(), &allreduce.Frame{Payload: allreduce.Payload{make([]byte, largeFrame)}})
				}
				if _, err := b.Recv(t.Context()); err == nil {
					t.Error("received a frame through a closed flow")
				}
				for _, l := range []allreduce.Link{a, b} {
					<-l.Done()
					if errors.As(l.Err(), new(*allreduce.Fault)) || errors.Is(l.Err(), allreduce.ErrPlanned) {
						t.Errorf("link ended with %v, want an error of the transport", l.Err())
					}
				}
			})
		})
	}
	all.Wait()
}
