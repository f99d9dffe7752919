package fates

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// storeFault makes one operation on the store fail.
type storeFault struct {
	name  string
	fault mem.Fault
	kinds []string // of the operations that fail
}

var storeFaults = []storeFault{
	{"fails", mem.Fault{Err: checkpoints.ErrUnavailable}, []string{"put", "open", "stat", "list", "delete"}},
	// An operation that only reads has no effect that could remain.
	{"fails after taking effect", mem.Fault{Err: checkpoints.ErrUnavailable, Late: true}, []string{"put", "delete"}},
	{"hangs", mem.Fault{Hang: true}, []string{"put", "open", "stat", "list", "delete"}},
	{"lies", mem.Fault{Lie: true}, []string{"put", "open", "stat", "list", "delete"}},
}

// shortJob writes a checkpoint that may be skipped, and a final one that makes the first
// superfluous. So the job needs every kind of operation on the store.
var shortJob = []string{"what.steps=4", "how.checkpoint.every=2", "how.checkpoint.keep=1", "how.deadlines.store=1s"}

// TestEveryStoreOperation makes each operation on the store fail in turn and in several ways, while
// a job trains. The job continues and succeeds with the same bits, committed checkpoints are good,
// and the history names each checkpoint that was skipped.
func TestEveryStoreOperation(t *testing.T) {
	slowtest.Mark(t)
	want := undisturbedDigest(t, shortJob...)
	for _, f := range storeFaults {
		t.Run(f.name, func(t *testing.T) {
			finished := false
			for n := 1; !finished; n++ {
				testCluster(t, func(c *cluster) { finished = c.trainWithStoreFault(n, f, want) })
				if t.Failed() {
					t.Fatalf("operation %d", n)
				}
			}
		})
	}
}

// trainWithStoreFault runs shortJob with a fault at the n-th operation of the fault's kinds.
// finished means that the job has made fewer operations.
func (c *cluster) trainWithStoreFault(n int, f storeFault, want string) (finished bool) {
	var hit mem.Op
	seen, loops := 0, map[string]bool{}
	c.store.Inject(func(op mem.Op) mem.Fault {
		if !slices.Contains(f.kinds, op.Kind) {
			return mem.Fault{}
		}
		// The files that a manifest lists are read and deleted in loops. The first one is enough.
		if directory, file, _ := strings.Cut(op.Name, "/"); op.Kind != "put" && file != "" && file != "manifest.json" {
			loop := op.Kind + directory
			if loops[loop] {
				return mem.Fault{}
			}
			loops[loop] = true
		}
		if seen++; seen != n {
			return mem.Fault{}
		}
		hit = op
		return f.fault
	})
	c.startWorkers([]string{"w0", "w1"})
	j, got := c.waitForSuccess(c.submitJob(2, shortJob...))
	for _, w := range c.workers {
		w.stop()
	}
	c.running.Wait() // for deletions in the background
	c.store.Inject(nil)
	if got != want {
		c.Errorf("%+v: state digest %s, want %s", hit, got, want)
	}
	if g := len(j.Generations); g != 1 {
		c.Errorf("%+v: %d generations: the fault has stopped the training; history:\n%s", hit, g, eventsOf(j))
	}
	for _, cp := range j.Checkpoints {
		if problems := checkpoints.Verify(c.Context(), c.store, cp.Directory); len(problems) > 0 {
			c.Errorf("%+v: the checkpoint at step %d is committed: %v", hit, cp.Step, problems)
		}
	}
	for step := int64(2); step <= j.Steps; step += 2 {
		text := eventsOf(j)
		if !strings.Contains(text, fmt.Sprintf("checkpoint at step %d committed", step)) && !strings.Contains(text, fmt.Sprintf("checkpoint at step %d skipped", step)) {
			c.Errorf("%+v: the checkpoint at step %d is neither committed nor skipped; history:\n%s", hit, step, text)
		}
	}
	return seen < n
}

// TestDrainWaitsForALargeState: the last worker stays for longer than the usual limit of a drain,
// if its state is large for the deadline of the store.
func TestDrainWaitsForALargeState(t *testing.T) {
	testCluster(t, func(c *cluster) {
		w0 := c.startWorker("w0", 1)
		j := c.submitJob(1, "what.model.width=32", "what.model.dim=32", "how.deadlines.store=1h")
		c.waitAtStep(1, w0)
		back := time.Now().Add(31 * time.Second)
		c.store.Inject(func(op mem.Op) mem.Fault {
			if op.Kind == "put" && time.Now().Before(back) {
				return mem.Fault{Err: checkpoints.ErrUnavailable}
			}
			return mem.Fault{}
		})
		w0.stop()
		synctest.Wait()
		c.resumeFrom(1, w0)
		if err := <-w0.ended; err != nil {
			c.Errorf("the drained worker ended with %v", err)
		}
		if j, err := c.tool.Get(c.Context(), j.Id); err != nil || len(j.Checkpoints) != 1 {
			c.Errorf("no checkpoint (%v); history:\n%s", err, eventsOf(j))
		}
	})
}

// TestDeadWorkersFiles: unfinished checkpoints of dead workers are removed when they are old. Newer
// ones, and checkpoints of later steps, stay.
func TestDeadWorkersFiles(t *testing.T) {
	testCluster(t, func(c *cluster) {
		c.store.Set("step-00000003-00112233/model-00001-of-00001.safetensors", []byte("half of"))
		c.store.Set("step-00000900-00112233/index.json", []byte("of a later step"))
		c.store.Age(2 * checkpoints.StaleAfter)
		c.store.Set("step-00000002-44556677/index.json", []byte("new"))
		c.waitForSuccess(oneWorker(c))
		c.workers[0].stop()
		c.running.Wait()
		found, err := checkpoints.List(c.Context(), c.store, "")
		if err != nil {
			c.Fatal(err)
		}
		exists := map[ringleader.Step]bool{}
		for _, f := range found {
			exists[f.Step] = true
		}
		if exists[3] || !exists[900] || !exists[10] || !exists[2] {
			c.Errorf("the store has %+v; want the files of step 3 removed, those of steps 2 and 900 not", found)
		}
	})
}

// TestStoreThatLies: for some time the store damages everything that is written. No damaged
// checkpoint is committed, and the last good one is kept.
func TestStoreThatLies(t *testing.T) {
	testCluster(t, func(c *cluster) {
		w0 := c.startWorker("w0", 5, 9)
		j := c.submitJob(1, "how.checkpoint.keep=1")
		c.waitAtStep(5, w0)
		c.waitForEvent(j, "checkpoint at step 4 committed")
		c.store.Inject(func(op mem.Op) mem.Fault { return mem.Fault{Lie: op.Kind == "put"} })
		c.resumeFrom(5, w0)
		c.waitAtStep(9, w0)
		c.waitForEvent(j, "checkpoint at step 8 skipped: worker w0")
		newest, _, skipped, err := checkpoints.LoadNewest(c.Context(), c.store, "")
		if err != nil || newest.Step != 4 {
			c.Errorf("newest good checkpoint %+v, skipped %v, %v; want the one at step 4", newest, skipped, err)
		}
		c.store.Inject(nil)
		c.resumeFrom(9, w0)
		c.waitForSuccess(j)
		<-time.After(time.Second)
	})
}

// TestStoreAwayAtResume resumes a job while its store is away: empty, as after a restart without
// its disk, or without an answer. The job must wait for its checkpoints, not fail or begin again.
func TestStoreAwayAtResume(t *testing.T) {
	refuse := func(err error) func(*cluster) {
		return func(c *cluster) { c.store.Inject(func(mem.Op) mem.Fault { return mem.Fault{Err: err} }) }
	}
	for why, takeAway := range map[string]func(*cluster){
		"is empty, but had checkpoints of this job": func(c *cluster) { c.store = mem.New() },
		"store unavailable":                         refuse(checkpoints.ErrUnavailable),
		"access denied":                             refuse(checkpoints.ErrDenied),
		"request refused":                           refuse(checkpoints.ErrRefused),
	} {
		testCluster(t, func(c *cluster) {
			ws := c.startWorkers([]string{"w0", "w1"}, 5)
			j := c.submitJob(2, "how.max_restarts=2")
			c.waitAtStep(5, ws...)
			j = c.pauseAfterNextStep(j, 5, ws...)
			synctest.Wait()
			store := c.store
			takeAway(c)
			c.controlJob(j, rpcpb.JobAction_JOB_ACTION_RESUME)
			c.waitForEvent(j, why)
			<-time.After(25 * time.Second) // for two more attempts
			synctest.Wait()
			c.store = store
			c.store.Inject(nil)
			if j, _ = c.waitForSuccess(j); newestGeneration(j).FirstStep != 6 {
				t.Errorf("%s: resumed at step %d, want 6", why, newestGeneration(j).FirstStep)
			}
		})
	}
}
