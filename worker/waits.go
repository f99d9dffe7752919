package worker

import (
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// announceAfter is how long a gang waits before the job's reason says so.
const announceAfter = time.Second

// waits tells the leader why the gang makes no steps. Only rank 0 does.
type waits struct {
	as     *assignment
	leader leaderLink

	mu   sync.Mutex
	told *rpcpb.Waiting // nil: the gang does not wait
}

// waitAnnouncer is waits for those that wait.
type waitAnnouncer interface {
	announce(cause string, step ringleader.Step) (end func())
}

// announce tells the leader about a wait, unless end is called soon.
func (w *waits) announce(cause string, step ringleader.Step) (end func()) {
	if w.as.rank != 0 {
		return func() {}
	}
	hasEnded := false
	timer := time.AfterFunc(announceAfter, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if !hasEnded {
			w.told = &rpcpb.Waiting{JobId: w.as.JobId, Generation: w.as.Generation, Cause: cause, Step: int64(step)}
			w.send(w.told)
		}
	})
	return func() {
		timer.Stop()
		w.mu.Lock()
		defer w.mu.Unlock()
		if hasEnded = true; w.told != nil {
			w.told = nil
			w.send(&rpcpb.Waiting{JobId: w.as.JobId, Generation: w.as.Generation})
		}
	}
}

// resend tells a new leader about the present wait, if there is one.
func (w *waits) resend() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.told != nil {
		w.send(w.told)
	}
}

func (w *waits) send(m *rpcpb.Waiting) {
	w.leader.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Waiting{Waiting: m}})
}
