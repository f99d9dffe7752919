package fates

import (
	"testing"
	"testing/synctest"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func pausedAndResumed(c *cluster) *rpcpb.JobInfo {
	ws := c.startWorkers([]string{"w0", "w1"}, 5)
	j := c.submitJob(2)
	c.waitAtStep(5, ws...)
	j = c.pauseAfterNextStep(j, 5, ws...)
	if n := len(j.Checkpoints); n == 0 || j.Checkpoints[n-1].Step != 6 {
		c.Errorf("checkpoints %v of the paused job: want one of step 6", j.Checkpoints)
	}
	c.controlJob(j, rpcpb.JobAction_JOB_ACTION_RESUME)
	j, _ = c.waitForSuccess(j)
	if g := newestGeneration(j); g.FirstStep != 6 {
		c.Errorf("resumed at step %d, want 6", g.FirstStep)
	}
	return j
}

// pauseAfterNextStep pauses a job whose workers wait at a step.
func (c *cluster) pauseAfterNextStep(j *rpcpb.JobInfo, step ringleader.Step, ws ...*process) *rpcpb.JobInfo {
	c.Helper()
	c.controlJob(j, rpcpb.JobAction_JOB_ACTION_PAUSE)
	synctest.Wait()
	c.resumeFrom(step, ws...)
	return c.waitForState(j, rpcpb.JobState_JOB_STATE_PAUSED)
}

// TestCancel: the workers of a cancelled job drop its state and train the next job.
func TestCancel(t *testing.T) {
	testCluster(t, func(c *cluster) {
		ws := c.startWorkers([]string{"w0", "w1"}, 5)
		j := c.submitJob(2)
		c.waitAtStep(5, ws...)
		c.controlJob(j, rpcpb.JobAction_JOB_ACTION_CANCEL)
		synctest.Wait()
		c.resumeFrom(5, ws...)
		c.waitForState(j, rpcpb.JobState_JOB_STATE_CANCELLED)
		c.waitForSuccess(c.submitJob(2, "what.seed=7"))
	})
}

// TestCancelAtEnd: a job can be cancelled while its final checkpoint cannot be stored. Its workers
// train the next job.
func TestCancelAtEnd(t *testing.T) {
	testCluster(t, func(c *cluster) {
		j := c.finishWithoutStore(c.startWorkers([]string{"w0", "w1"}, steps))
		c.controlJob(j, rpcpb.JobAction_JOB_ACTION_CANCEL)
		c.waitForState(j, rpcpb.JobState_JOB_STATE_CANCELLED)
		c.store.Inject(nil)
		c.waitForSuccess(c.submitJob(2, "what.seed=7"))
	})
}

// finishWithoutStore runs a job on workers that wait at its last step, and makes the store refuse
// the final checkpoint. It returns after the members have compared their last states.
func (c *cluster) finishWithoutStore(ws []*process) *rpcpb.JobInfo {
	c.Helper()
	j := c.submitJob(len(ws))
	c.waitAtStep(steps, ws...)
	c.refusePuts()
	c.resumeFrom(steps, ws...)
	synctest.Wait()
	return c.waitForState(j, rpcpb.JobState_JOB_STATE_FINISHING)
}

// TestPauseIsWithdrawn pauses a job whose store refuses the checkpoint, and changes its mind. The
// gang must train on, without a checkpoint.
func TestPauseIsWithdrawn(t *testing.T) {
	testCluster(t, func(c *cluster) {
		ws := c.startWorkers([]string{"w0", "w1"}, 5)
		j := c.submitJob(2)
		c.waitAtStep(5, ws...)
		c.refusePuts()
		c.controlJob(j, rpcpb.JobAction_JOB_ACTION_PAUSE)
		synctest.Wait()
		c.resumeFrom(5, ws...)
		c.waitForEvent(j, "the pause waits for a checkpoint; step 6 could not be stored")
		c.controlJob(j, rpcpb.JobAction_JOB_ACTION_RESUME)
		j = c.waitForState(j, rpcpb.JobState_JOB_STATE_FINISHING)
		c.store.Inject(nil)
		c.waitForSuccess(j)
	})
}
