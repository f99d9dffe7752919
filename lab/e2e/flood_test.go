package e2e

import (
	"context"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// silentConnections is how many connections that say nothing are open to each coordinator.
const silentConnections = 10_000

// TestSilentConnections: an attacker without a key opens connections to all coordinators as fast as
// they take them, and says nothing. Calls are answered, and a new leader is elected when the old
// one is killed.
func TestSilentConnections(t *testing.T) {
	slowtest.Mark(t)
	var limit syscall.Rlimit
	noError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))
	n := min(silentConnections, int(limit.Max/4)-100)
	c := startCluster(t, false, 0)
	j := c.submitJob("k", waitingJob(t, 1))

	ctx, stop := context.WithCancel(t.Context())
	var floods sync.WaitGroup
	defer func() { stop(); floods.Wait() }()
	full := make(chan bool, len(c.Addresses))
	for _, a := range c.Addresses {
		floods.Go(func() { openSilentConnections(ctx, a, n, full) })
	}
	for range c.Addresses {
		<-full
	}
	slowest := time.Duration(0)
	call := func() {
		began := time.Now()
		if got, err := c.Client.Get(t.Context(), j.Id); err != nil || got.Id != j.Id {
			t.Fatalf("after %v: %v, %v", time.Since(began), got, err)
		}
		slowest = max(slowest, time.Since(began))
	}
	for range 20 {
		call()
	}
	leader, err := c.FindLeader(t.Context())
	noError(t, err)
	noError(t, leader.Signal(syscall.SIGKILL))
	call()
	again, err := c.Client.Submit(t.Context(), &rpcpb.SubmitJobRequest{Key: "k", Spec: waitingJob(t, 1)})
	if err != nil || again.Id != j.Id {
		t.Errorf("submitted again: %v, %v", again, err)
	}
	t.Logf("slowest call beside 3 x %d silent connections: %v", n, slowest)
}

// openSilentConnections keeps n connections to an address, and replaces the oldest by a new one as
// fast as it can. It says when there are n.
func openSilentConnections(ctx context.Context, address string, n int, full chan<- bool) {
	var open []net.Conn
	defer func() {
		for _, c := range open {
			c.Close()
		}
	}()
	for ctx.Err() == nil {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil { // the coordinator was killed
			select {
			case <-ctx.Done():
			case <-time.After(10 * time.Millisecond):
			}
			continue
		}
		if open = append(open, c); len(open) == n {
			full <- true
		}
		if len(open) > n {
			open[0].Close()
			open = open[1:]
		}
	}
}
