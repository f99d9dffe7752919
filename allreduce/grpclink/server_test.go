package grpclink_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/grpclink"
)

func wantRefused(t *testing.T, d dialled, code codes.Code) {
	t.Helper()
	if d.link != nil || status.Code(d.err) != code {
		t.Errorf("dialled %v, %v: want %s", d.link, d.err, code)
	}
}

// TestUnacceptedLinkTimesOut: a link that is not accepted waits until the context of Dial ends, and
// then makes room for another one.
func TestUnacceptedLinkTimesOut(t *testing.T) {
	links := grpclink.NewServer()
	links.MaxPending = 1
	addr, _ := serve(t, links)
	conn := connect(t, addr)
	for rank := range ringleader.Rank(3) {
		for {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			d := <-dialAsync(ctx, conn, hello(1, rank), nil)
			cancel()
			if status.Code(d.err) == codes.ResourceExhausted {
				continue // the server has not noticed yet that the link before has given up
			}
			if d.link != nil || !errors.Is(d.err, context.DeadlineExceeded) {
				t.Errorf("dialled %v, %v: want %v", d.link, d.err, context.DeadlineExceeded)
			}
			break
		}
	}
}

func TestPendingIsBounded(t *testing.T) {
	links := grpclink.NewServer()
	links.MaxPending = 1
	addr, _ := serve(t, links)
	conn := connect(t, addr)
	waiting := wantOneRefused(t, dialAsync(t.Context(), conn, hello(1, 0), nil), dialAsync(t.Context(), conn, hello(1, 1), nil), codes.ResourceExhausted)
	links.Close()
	wantRefused(t, <-waiting, codes.Unavailable)
}

// wantOneRefused checks that one of two links is refused, depending on the order of arrival. It
// returns the other one, which waits.
func wantOneRefused(t *testing.T, a, b <-chan dialled, code codes.Code) <-chan dialled {
	t.Helper()
	select {
	case d := <-a:
		wantRefused(t, d, code)
		return b
	case d := <-b:
		wantRefused(t, d, code)
		return a
	}
}

func TestNewerGenerationDropsOlder(t *testing.T) {
	links := grpclink.NewServer()
	addr, _ := serve(t, links)
	conn := connect(t, addr)
	old := dialAsync(t.Context(), conn, hello(1, 0), nil)
	fresh := dialAsync(t.Context(), conn, hello(2, 0), nil)
	// In either order of arrival, the server refuses the older link.
	wantRefused(t, <-old, codes.FailedPrecondition)
	l, err := links.Accept(t.Context(), hello(2, 0))
	if err != nil {
		t.Fatalf("accept: %v", err)
	}
	if d := <-fresh; d.err != nil {
		t.Errorf("dial: %v", d.err)
	}
	if err := l.Close(nil); err != nil {
		t.Errorf("close: %v", err)
	}
}

func TestAcceptDropsOlder(t *testing.T) {
	links := grpclink.NewServer()
	addr, _ := serve(t, links)
	old := dialAsync(t.Context(), connect(t, addr), hello(1, 0), nil)
	ctx, cancel := context.WithCancel(t.Context())
	accepted := make(chan error, 1)
	go func() {
		_, err := links.Accept(ctx, hello(5, 3))
		accepted <- err
	}()
	wantRefused(t, <-old, codes.FailedPrecondition)
	cancel()
	if err := <-accepted; !errors.Is(err, context.Canceled) {
		t.Errorf("accept with a cancelled context: %v", err)
	}
}

// TestGangsWithOneNumberDoNotMix offers links of a gang that the coordinators have lost to a member
// of the gang that has its number now.
func TestGangsWithOneNumberDoNotMix(t *testing.T) {
	links := grpclink.NewServer()
	links.MaxPending = 1
	addr, _ := serve(t, links)
	conn := connect(t, addr)
	lost := []grpclink.Hello{hello(1, 0), hello(1, 1)}
	for i := range lost {
		lost[i].CreatedMs = 1000
	}
	// Once one offer is refused for lack of room, the other one is waiting.
	first := dialAsync(t.Context(), conn, lost[0], nil)
	second := dialAsync(t.Context(), conn, lost[1], nil)
	pending := wantOneRefused(t, first, second, codes.ResourceExhausted)

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, present := range lost {
		present.CreatedMs = 2000
		if _, err := links.Accept(ended, present); err == nil {
			t.Fatal("the link of the lost gang was accepted")
		}
	}
	links.Close()
	wantRefused(t, <-pending, codes.Unavailable)
}

// TestEarlierVersionsNameNoTime links a member of an earlier version with a present one.
func TestEarlierVersionsNameNoTime(t *testing.T) {
	links := grpclink.NewServer()
	addr, _ := serve(t, links)
	conn := connect(t, addr)
	earlier := hello(1, 0)
	present := earlier
	present.CreatedMs = 2000
	for _, ends := range [][2]grpclink.Hello{{earlier, present}, {present, earlier}, {present, present}} {
		dialling := dialAsync(t.Context(), conn, ends[0], nil)
		accepted, err := links.Accept(t.Context(), ends[1])
		d := <-dialling
		if err := errors.Join(err, d.err); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(accepted.Close(nil), d.link.Close(nil)); err != nil {
			t.Error(err)
		}
	}
}

func TestOtherJobsKeepTheirLinks(t *testing.T) {
	links := grpclink.NewServer()
	addr, _ := serve(t, links)
	conn := connect(t, addr)
	h := hello(1, 0)
	d := dialAsync(t.Context(), conn, h, nil)
	other := hello(9, 0)
	other.Job = 0xDEF
	a, b := pair(t, links, conn, other, nil)
	a2, err := links.Accept(t.Context(), h)
	if err != nil {
		t.Fatalf("accept: %v", err)
	}
	got := <-d
	if got.err != nil {
		t.Fatalf("dial: %v", got.err)
	}
	for _, l := range []interface{ Close(error) error }{a, b, a2, got.link} {
		if err := l.Close(nil); err != nil {
			t.Errorf("close: %v", err)
		}
	}
}

func TestDialAgainReplaces(t *testing.T) {
	links := grpclink.NewServer()
	addr, _ := serve(t, links)
	conn := connect(t, addr)
	waiting := wantOneRefused(t, dialAsync(t.Context(), conn, hello(1, 0), nil), dialAsync(t.Context(), conn, hello(1, 0), nil), codes.Aborted)
	if _, err := links.Accept(t.Context(), hello(1, 0)); err != nil {
		t.Fatalf("accept: %v", err)
	}
	d := <-waiting
	if d.err != nil {
		t.Fatalf("dial: %v", d.err)
	}
	if err := d.link.Close(nil); err != nil {
		t.Errorf("close: %v", err)
	}
}

func TestContextEndsDial(t *testing.T) {
	addr, _ := serve(t, grpclink.NewServer())
	ctx, cancel := context.WithCancel(t.Context())
	d := dialAsync(ctx, connect(t, addr), hello(1, 0), nil)
	cancel()
	if got := <-d; got.link != nil || !errors.Is(got.err, context.Canceled) {
		t.Errorf("dial with a cancelled context: %v, %v", got.link, got.err)
	}
}

func TestClosedServer(t *testing.T) {
	links := grpclink.NewServer()
	addr, _ := serve(t, links)
	waits := make(chan error, 1)
	go func() {
		_, err := links.Accept(t.Context(), hello(1, 0))
		waits <- err
	}()
	links.Close()
	if err := <-waits; !errors.Is(err, grpclink.ErrClosed) {
		t.Errorf("accept when the server closes: %v", err)
	}
	if _, err := links.Accept(t.Context(), hello(1, 0)); !errors.Is(err, grpclink.ErrClosed) {
		t.Errorf("accept on a closed server: %v", err)
	}
	wantRefused(t, <-dialAsync(t.Context(), connect(t, addr), hello(1, 0), nil), codes.Unavailable)
}
