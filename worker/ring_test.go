package worker

import (
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestLinkDeadline: a joiner gets the time to copy a large state. If all members have the state, a
// missing one is found as soon as in a small job.
func TestLinkDeadline(t *testing.T) {
	for holders, want := range map[int]time.Duration{0: time.Minute, 2: time.Minute, 3: 20 * time.Second} {
		as := &rpcpb.Assign{Members: make([]*rpcpb.Member, 3), Holders: make([]int32, holders)}
		if got := linkDeadline(20*time.Second, as, 64<<20); got != want {
			t.Errorf("%d of 3 members have the state: deadline %v, want %v", holders, got, want)
		}
	}
}
