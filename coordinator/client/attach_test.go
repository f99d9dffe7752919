package client

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func TestAttachmentMovesToTheNewLeader(t *testing.T) {
	testCoordinators(t, func(t *testing.T, a, b, c *fakeCoordinator, cl *Client) {
		a.leads, b.names, c.names = true, "a:1", "a:1"
		at := cl.Attach(t.Context(), newRegister, func() uint64 { return 7 })
		if e := <-at.Events(); e.Connected.GetTerm() != 1 {
			t.Fatal(e)
		}
		// a is cut off: it ends no stream and answers nothing. The attachment notices the silence.
		a.update(func() { a.mute = true })
		b.update(func() { b.leads = true })
		c.update(func() { c.names = "b:1" })
		<-time.After(2 * time.Second)
		a.update(func() { a.leads, a.names = false, "b:1" })
		if e := <-at.Events(); e.Lost == nil {
			t.Fatal(e)
		}
		if e := <-at.Events(); e.Connected == nil {
			t.Fatal(e)
		}
		if err := at.Send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Holding{Holding: &rpcpb.Holding{JobId: "j"}}}); err != nil {
			t.Fatal(err)
		}
		if err := at.Close(); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.received[0].GetRegister().GetWorkerId() != "w" || b.received[len(b.received)-1].GetHolding() == nil {
			t.Fatalf("the new leader received %v", b.received)
		}
		if err := at.Send(&rpcpb.AttachRequest{}); !errors.Is(err, ErrClosed) {
			t.Fatal(err)
		}
	})
}

// TestSilenceIsTheReason: the worker's log says that the leader is silent, not that a context
// ended.
func TestSilenceIsTheReason(t *testing.T) {
	testCoordinators(t, func(t *testing.T, a, _, _ *fakeCoordinator, cl *Client) {
		a.leads = true
		at := cl.Attach(t.Context(), newRegister, func() uint64 { return 7 })
		<-at.Events()
		a.update(func() { a.mute = true })
		if e := <-at.Events(); !errors.Is(e.Lost, errSilent) {
			t.Errorf("the attachment reports %v, want %v", e, errSilent)
		}
		if err := at.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestFrequentProgressIsThinnedOut(t *testing.T) {
	testCoordinators(t, func(t *testing.T, a, _, _ *fakeCoordinator, cl *Client) {
		a.update(func() { a.leads = true })
		at := cl.Attach(t.Context(), newRegister, func() uint64 { return 0 })
		defer at.Close()
		for (<-at.Events()).Connected == nil {
		}
		<-time.After(progressInterval / 3) // so that heartbeats come while a report waits
		for step := range int64(1000) {
			if err := at.Send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Progress{Progress: &rpcpb.Progress{Step: step}}}); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Millisecond)
		}
		<-time.After(progressInterval)
		synctest.Wait()
		var steps []int64
		a.update(func() {
			for _, m := range a.received {
				if p := m.GetProgress(); p != nil {
					steps = append(steps, p.Step)
				}
			}
		})
		if n := len(steps); n < 115 || n > 130 || steps[99] != 99 || steps[n-1] != 999 {
			t.Errorf("reports of the steps %v; want the first 100, then 20 a second, and the last", steps)
		}
	})
}

func TestCloseDeliversWaitingProgress(t *testing.T) {
	testCoordinators(t, func(t *testing.T, a, _, _ *fakeCoordinator, cl *Client) {
		a.update(func() { a.leads = true })
		at := cl.Attach(t.Context(), newRegister, func() uint64 { return 0 })
		for (<-at.Events()).Connected == nil {
		}
		const last = 2 * progressBurst
		for step := range int64(last + 1) {
			if err := at.Send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Progress{Progress: &rpcpb.Progress{Step: step}}}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if err := at.Close(); err != nil {
			t.Fatal(err)
		}
		a.update(func() {
			if m := a.received[len(a.received)-1]; m.GetProgress().GetStep() != last {
				t.Errorf("last message %v; want the report of step %d", m, last)
			}
		})
	})
}

func TestOutboxIsBoundedAndKeepsTheNewestProgress(t *testing.T) {
	testCoordinators(t, func(t *testing.T, a, b, c *fakeCoordinator, cl *Client) {
		at := cl.Attach(t.Context(), newRegister, func() uint64 { return 0 }) // there is no leader
		progress := func(step int64) *rpcpb.AttachRequest {
			return &rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Progress{Progress: &rpcpb.Progress{Step: step}}}
		}
		for i := range 1000 {
			if err := at.Send(progress(int64(i))); err != nil {
				t.Fatal(err)
			}
		}
		n := 0
		for ; n < 1000; n++ {
			if err := at.Send(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Holding{Holding: &rpcpb.Holding{Step: int64(n)}}}); err != nil {
				if !errors.Is(err, ErrBacklog) {
					t.Fatal(err)
				}
				break
			}
		}
		if n != maxOutbox-1 {
			t.Fatalf("%d messages were kept", n)
		}
		// The attachment reports that there is no leader.
		if e := <-at.Events(); !errors.Is(e.Lost, ErrNoLeader) {
			t.Fatal(e)
		}
		a.update(func() { a.leads = true })
		for e := range at.Events() {
			if e.Connected != nil {
				break
			}
		}
		<-time.After(time.Second)
		a.mu.Lock()
		if got := a.received[1].GetProgress().GetStep(); got != 999 {
			t.Errorf("progress %d", got)
		}
		a.mu.Unlock()
		if err := at.Close(); err != nil {
			t.Fatal(err)
		}
	})
}
