package fates

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker"
)

// deviceBreaks: the worker with the broken device ends with the error, and the other continues.
func deviceBreaks(c *cluster) *rpcpb.JobInfo {
	dev := c.openDevice()
	w0, w1 := c.startWorker("w0", 5), c.startWorkerOn(dev, "w1", 5)
	j := c.submitJob(2)
	c.waitAtStep(5, w0, w1)
	dev.broken.Store(true)
	c.resumeFrom(5, w0, w1)
	if err := <-w1.ended; !errors.Is(err, errBroken) || !errors.As(err, new(*worker.DeviceError)) {
		c.Errorf("the worker with the broken device ended with %v", err)
	}
	j, _ = c.waitForSuccess(j)
	c.checkHistory(j, errBroken.Error())
	return j
}

// joinersDeviceBreaks: a worker whose device breaks during the trial step ends with the error, and
// the gang continues without the worker.
func joinersDeviceBreaks(c *cluster) *rpcpb.JobInfo {
	w0 := c.startWorker("w0", 5)
	j := c.submitJob(1)
	c.waitAtStep(5, w0)
	dev := c.openDevice()
	dev.pause.Store(int64(time.Second))
	w1 := c.startWorkerOn(dev, "w1")
	c.waitFor("the joiner computes", func() bool { return dev.gradients.Load() > 0 })
	dev.broken.Store(true)
	select {
	case err := <-w1.ended:
		if !errors.As(err, new(*worker.DeviceError)) {
			c.Errorf("the worker with the broken device ended with %v", err)
		}
	case <-time.After(time.Minute):
		c.Error("the worker with the broken device does not end")
	}
	c.resumeFrom(5, w0)
	j, _ = c.waitForSuccess(j)
	return j
}

// oneOfThreeCorrupted: the majority names the member whose state differs, and the member gets their
// state.
func oneOfThreeCorrupted(c *cluster) *rpcpb.JobInfo {
	dev := c.openDevice()
	w0, w1, w2 := c.startWorker("w0", 5), c.startWorkerOn(dev, "w1", 5), c.startWorker("w2", 5)
	j := c.submitJob(3)
	c.waitAtStep(5, w0, w1, w2)
	dev.nextDigest.Store(true)
	c.resumeFrom(5, w0, w1, w2)
	j, _ = c.waitForSuccess(j)
	if g := newestGeneration(j); len(j.Generations) != 2 || len(g.Members) != 3 || g.FirstStep != 5 {
		c.Errorf("generations %v: want a second one of all 3 from step 5", j.Generations)
	}
	c.checkHistory(j, "state differs from the other members'")
	return j
}

// oneOfTwoCorrupted: the member whose state is not the one that it wrote notices this, and gets the
// other's state.
func oneOfTwoCorrupted(c *cluster) *rpcpb.JobInfo {
	return c.disturbOneOfTwo(6, func(dev *device) { dev.nextDigest.Store(true) }, "worker w1: rank 1: state changed in memory")
}

// noMajority: a moment of one member flips during an update, after the comparison. Both members
// then read the state that they wrote, and the states differ. The job goes back to its newest
// checkpoint.
func noMajority(c *cluster) *rpcpb.JobInfo {
	return c.disturbOneOfTwo(4, func(dev *device) { dev.flipInUpdate.Store(true) }, "rank 0 has ", ", rank 1 has ", "no worker holds the state")
}

// disturbOneOfTwo disturbs w1 of two workers at step 6, and wants a second generation from the
// given step.
func (c *cluster) disturbOneOfTwo(from int64, disturb func(*device), events ...string) *rpcpb.JobInfo {
	c.Helper()
	dev := c.openDevice()
	w0, w1 := c.startWorker("w0", 6), c.startWorkerOn(dev, "w1", 6)
	j := c.submitJob(2)
	c.waitAtStep(6, w0, w1)
	c.waitForEvent(j, "step 4 committed")
	disturb(dev)
	c.resumeFrom(6, w0, w1)
	j, _ = c.waitForSuccess(j)
	if g := newestGeneration(j); len(j.Generations) != 2 || len(g.Members) != 2 || g.FirstStep != from {
		c.Errorf("generations %v: want a second one of both from step %d", j.Generations, from)
	}
	c.checkHistory(j, events...)
	return j
}

// storeFailsForAWhile: a checkpoint that cannot be stored is skipped, and the training does not
// wait for it.
func storeFailsForAWhile(c *cluster) *rpcpb.JobInfo {
	ws := c.startWorkers([]string{"w0", "w1"}, 7, 9)
	c.refusePuts()
	j := c.submitJob(2)
	c.waitAtStep(7, ws...)
	c.waitForEvent(j, "checkpoint at step 4 skipped")
	// Let the other member give up too: its next attempt could succeed now, and delay the next
	// checkpoint.
	<-time.After(5 * time.Second)
	synctest.Wait()
	c.store.Inject(nil)
	c.resumeFrom(7, ws...)
	c.waitAtStep(9, ws...)
	c.waitForEvent(j, "checkpoint at step 8 committed")
	c.resumeFrom(9, ws...)
	return j
}

// storeFailsAtEnd: the members try to store the final checkpoint until the store works. They notice
// that one of them dies, although they make no steps.
func storeFailsAtEnd(c *cluster) *rpcpb.JobInfo {
	ws := c.startWorkers([]string{"w0", "w1"}, steps)
	j := c.finishWithoutStore(ws)
	c.cutPower(ws[1])
	c.waitForEvent(j, "generation 2: worker w1 lost")
	c.store.Inject(nil)
	if j, _ = c.waitForSuccess(j); newestGeneration(j).FirstStep != steps {
		c.Errorf("generations %v: want the last one from the survivor's state", j.Generations)
	}
	return j
}

// diesInLastComparison: w0 gets only the first frame of the last comparison, and w1 dies with the
// result. So the job waits until w1 restarts or the deadline passes. Then it repeats the steps
// since its checkpoint.
func diesInLastComparison(restarts bool) func(c *cluster) *rpcpb.JobInfo {
	return func(c *cluster) *rpcpb.JobInfo {
		k := &cable{from: "w1", to: "w0"}
		c.configure = func(cfg *worker.Config) { cfg.Dial = k.wrapDial(string(cfg.ID), cfg.Dial) }
		ws := c.startWorkers([]string{"w0", "w1"}, 5, steps)
		j := c.submitJob(2, "how.deadlines.holder=30s")
		c.waitAtStep(5, ws...)
		c.waitForEvent(j, "step 4 committed")
		c.resumeFrom(5, ws...)
		c.waitAtStep(steps, ws...)
		c.waitForEvent(j, "step 8 committed")
		c.resumeFrom(steps, ws[1])
		synctest.Wait()
		k.breakAfter(0)
		c.resumeFrom(steps, ws[0])
		synctest.Wait()
		c.cutPower(ws[1])
		died := time.Now()
		c.waitFor("the job waits for w1", func() bool {
			now, err := c.tool.Get(c.Context(), j.Id)
			return err == nil && strings.Contains(now.Reason, "for w1 to come back with the state")
		})
		if restarts {
			<-ws[1].ended
			c.net.Cut("w1:1", false)
			c.startWorker("w1")
		}
		j, _ = c.waitForSuccess(j)
		if waited := time.Since(died); newestGeneration(j).FirstStep != 8 || restarts != (waited < 30*time.Second) {
			c.Errorf("after %v, generations %v: want the last one from step 8; history:\n%s", waited, j.Generations, eventsOf(j))
		}
		return j
	}
}

// TestNaN: a job with a NaN in a gradient fails before the update. It names the shard and the
// tensor, and keeps the state before the step as a checkpoint. The same job succeeds from there.
func TestNaN(t *testing.T) {
	want := undisturbedDigest(t)
	testCluster(t, func(c *cluster) {
		dev := c.openDevice()
		w0, w1 := c.startWorker("w0", 5), c.startWorkerOn(dev, "w1", 5)
		j := c.submitJob(2)
		c.waitAtStep(5, w0, w1)
		dev.nextNaN.Store(true)
		c.resumeFrom(5, w0, w1)
		j = c.waitForState(j, rpcpb.JobState_JOB_STATE_FAILED)
		// w1 computes the second half of the shards, in order.
		if want := "step 6: NaN in the gradient of shard 3, first in tensor embeddings.action.weight; the state at step 5 is kept"; !strings.Contains(j.Reason, want) {
			t.Errorf("failed with %q, want %q", j.Reason, want)
		}
		last := newestCheckpoint(j)
		if last.Step != 5 || last.Final {
			t.Fatalf("the newest checkpoint is of step %d, final %v; want 5, false; history:\n%s", last.Step, last.Final, eventsOf(j))
		}
		if _, got := c.waitForSuccess(c.submitResumedJob(2, last)); got != want {
			t.Errorf("resumed, the job ends with state digest %s, undisturbed with %s", got, want)
		}
	})
}

// TestNaNWithoutStore: a job with a NaN does not wait for a store that fails, and says that the
// state is lost.
func TestNaNWithoutStore(t *testing.T) {
	testCluster(t, func(c *cluster) {
		dev := c.openDevice()
		w0, w1 := c.startWorker("w0", 5), c.startWorkerOn(dev, "w1", 5)
		j := c.submitJob(2, "how.deadlines.store=100ms")
		c.waitAtStep(5, w0, w1)
		c.refusePuts()
		dev.nextNaN.Store(true)
		c.resumeFrom(5, w0, w1)
		j = c.waitForState(j, rpcpb.JobState_JOB_STATE_FAILED)
		if want := "the state at step 5 could not be stored"; !strings.Contains(j.Reason, want) || strings.Contains(j.Reason, "is kept") {
			t.Errorf("failed with %q, want %q", j.Reason, want)
		}
		c.store.Inject(nil)
		c.waitForSuccess(c.submitJob(2, "what.seed=7"))
	})
}

// TestOverflow: a job fails if a gradient is too large for the sums. With 4096 shards the sums have
// room for gradients below 8, and the low temperature makes the gradients of the first step larger.
// Shard 63 is the first one with users.
func TestOverflow(t *testing.T) {
	testCluster(t, func(c *cluster) {
		c.startWorkers([]string{"w0", "w1"})
		j := c.waitForState(c.submitJob(2, "what.shards=4096", "what.model.temperature=0.01"), rpcpb.JobState_JOB_STATE_FAILED)
		if want := "step 1: infinity or a value beyond the range of exact64 (8) in the gradient of shard 63, first in tensor input.weight"; !strings.Contains(j.Reason, want) {
			t.Errorf("failed with %q, want %q", j.Reason, want)
		}
		if advice := "in the first steps, lower what.users_per_shard"; !strings.Contains(j.Reason, advice) {
			t.Errorf("failed with %q, want the advice %q", j.Reason, advice)
		}
		if len(j.Checkpoints) != 0 {
			t.Errorf("checkpoints %v of a job without a step", j.Checkpoints)
		}
	})
}

// TestWrongKey: a worker with the key of another cluster ends with an error.
func TestWrongKey(t *testing.T) {
	testCluster(t, func(c *cluster) {
		l, err := c.net.Listen("w0:1")
		if err != nil {
			t.Fatal(err)
		}
		cfg := c.workerConfig("w0", c.openDevice(), l)
		cfg.Keys = identity.New()
		if err := worker.Run(c.Context(), cfg); err == nil || !strings.Contains(err.Error(), "does not know this cluster's key") {
			t.Errorf("ended with %v", err)
		}
	})
}

// TestBrokenListener: a worker ends with an error when other workers cannot reach it any more.
func TestBrokenListener(t *testing.T) {
	testCluster(t, func(c *cluster) {
		w0 := c.startWorker("w0", 5)
		c.submitJob(1)
		c.waitAtStep(5, w0)
		if err := w0.listener.Close(); err != nil {
			t.Fatal(err)
		}
		if err := <-w0.ended; err == nil || !strings.Contains(err.Error(), "serve peers") {
			t.Errorf("ended with %v", err)
		}
	})
}
