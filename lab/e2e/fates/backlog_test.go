package fates

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestBacklogIsBounded: the gang waits for an evaluation that has fallen far behind. The wait is no
// hang, and keeps neither member from leaving.
func TestBacklogIsBounded(t *testing.T) {
	for leaver := range 2 {
		testCluster(t, func(in *cluster) {
			eachStep := subject{set: slices.Concat(rankedToy.set, []string{"how.evaluate.every=1", "how.checkpoint.every=1"})}
			c := startCell(in, eachStep, phase{point: "evaluate", step: 1, isEndless: true})
			c.await("a wait", func(j *rpcpb.JobInfo) bool { return strings.Contains(j.Reason, "evaluations of earlier steps") })
			<-time.After(time.Minute)
			// One is evaluated, five exceed the backlog, and two were on their way to the store.
			if j := c.getJob(c.job); len(j.Checkpoints) > 8 || len(j.Generations) != 1 {
				t.Errorf("%d checkpoints in %d generations, want at most 8 in 1", len(j.Checkpoints), len(j.Generations))
			}
			c.terminate(c.workers[leaver])
			c.finishRanked()
		})
	}
}

// TestBacklogFreesItsSpace: the checkpoints that wait for their scores fill the store, so that the
// last one fits only after some of them are deleted.
func TestBacklogFreesItsSpace(t *testing.T) {
	testCluster(t, func(in *cluster) {
		in.store.Inject(limitCheckpoints(5))
		c := startCell(in, rankedToy, phase{point: "evaluate", step: 2, isEndless: true})
		c.waitForEvent(c.job, "tries again")
		c.finishRanked()
	})
}

// limitCheckpoints gives a store room for n checkpoints.
func limitCheckpoints(n int) func(mem.Op) mem.Fault {
	var mu sync.Mutex
	stored := map[string]bool{}
	return func(op mem.Op) mem.Fault {
		mu.Lock()
		defer mu.Unlock()
		switch dir, _, _ := strings.Cut(op.Name, "/"); {
		case !strings.HasPrefix(dir, "step-0"):
		case op.Kind == "delete":
			delete(stored, dir)
		case op.Kind == "put" && !stored[dir] && len(stored) == n:
			return mem.Fault{Err: errors.New("no space left on device")}
		case op.Kind == "put":
			stored[dir] = true
		}
		return mem.Fault{}
	}
}
