package worker

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/engine"
)

// agentWith returns an idle worker that has left the gang of a job with a state, and that has a
// replica of the same job or of another one.
func agentWith(t *testing.T, replicaOf string) *agent {
	r := replicaAt(t, engine.NoState)
	r.id = ringleader.JobID(replicaOf)
	return &agent{cfg: Config{Log: slog.New(slog.DiscardHandler)}, lines: &jobLog{}, replica: r, holding: &rpcpb.Holding{JobId: "job", Step: 5, Left: true}}
}

// TestReleaseWhilePreparing: the leader releases a worker from a job while the worker prepares for
// this job or for another one. The worker must not close a replica that the preparation uses.
func TestReleaseWhilePreparing(t *testing.T) {
	for _, prepared := range []string{"job", "another job"} {
		t.Run(prepared, func(t *testing.T) {
			a := agentWith(t, prepared)
			ctx, cancel := context.WithCancel(t.Context())
			p := &preparation{job: prepared, cancel: cancel, done: make(chan struct{})}
			a.preparation.Store(p)
			go func() {
				defer close(p.done)
				<-ctx.Done()
				if a.replicaOf(prepared) == nil {
					t.Error("the replica was closed while the preparation used it")
				}
			}()
			a.releaseJob("job")
			if stopped := p.hasEnded(); stopped != (prepared == "job") {
				t.Errorf("preparation for %s: stopped is %v after the release from job", prepared, stopped)
			}
			p.stop()
			if a.currentHolding() != nil {
				t.Error("the worker still reports the job")
			}
		})
	}
}

// TestClosedStateIsNotReported: a worker that prepares for another job closes its replica. A new
// leader must not count on the state that was in it.
func TestClosedStateIsNotReported(t *testing.T) {
	a := agentWith(t, "job")
	a.closeReplica(a.currentReplica())
	if h := a.currentHolding(); h.GetJobId() != "job" || h.Step != int64(engine.NoState) {
		t.Errorf("the worker reports %v, want no state", h)
	}
}

// TestDeviceErrorOfReplacedGeneration: the device fails, and a newer assignment arrives before the
// control loop reads how the generation ended. The worker must not begin another generation.
func TestDeviceErrorOfReplacedGeneration(t *testing.T) {
	g, broken := testGeneration(t, 1, 0), &DeviceError{"cuda:0", errors.New("broken")}
	a := g.agent
	a.cfg.ID, a.running, a.ended = "a", g, make(chan outcome, 1)
	a.ended <- outcome{deviceErr: broken}
	a.acceptAssignment(t.Context(), &rpcpb.Assign{JobId: "job", Generation: 4, Members: g.as.Members})
	if !errors.Is(a.deviceErr, broken) || a.running != nil {
		t.Errorf("device error %v, generation %v: want %v and none", a.deviceErr, a.running, broken)
	}
}
