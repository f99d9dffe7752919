package fates

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func (c *cluster) openDeviceOf(class string) *device {
	dev := c.openDevice()
	dev.class = class
	return dev
}

// TestResumeMoves: only a resume of a job that waits for its class moves it. The end of a pause
// does not, nor a resume while it trains. The two classes here compute the same bits.
func TestResumeMoves(t *testing.T) {
	t.Run("gpu", func(t *testing.T) { testResumeMoves(t, "cuda/sm_90/aa", "cuda/sm_90/bb") })
	t.Run("cpu", func(t *testing.T) { testResumeMoves(t, "cpu/amd64/avx2/aa", "cpu/amd64/avx2/bb") })
}

func testResumeMoves(t *testing.T, before, after string) {
	got := finalDigest(t, nil, func(c *cluster) *rpcpb.JobInfo {
		old := c.startWorkerOn(c.openDeviceOf(before), "old", 5)
		j := c.submitJob(1)
		c.waitAtStep(5, old)
		c.controlJob(j, rpcpb.JobAction_JOB_ACTION_RESUME)
		j = c.pauseAfterNextStep(j, 5, old)
		old.stop()
		<-old.ended
		c.startWorkerOn(c.openDeviceOf(after), "new")
		c.waitFor("one worker is attached", func() bool { return c.countAttached() == 1 })
		c.controlJob(j, rpcpb.JobAction_JOB_ACTION_RESUME)
		<-time.After(20 * time.Second) // twice the holder timeout, on the simulated clock
		j = c.waitForState(j, rpcpb.JobState_JOB_STATE_QUEUED)
		if !strings.Contains(j.Reason, "job resume moves it for good to "+after) || strings.Contains(eventsOf(j), "move") {
			c.Errorf("reason %q, history:\n%s", j.Reason, eventsOf(j))
		}
		c.controlJob(j, rpcpb.JobAction_JOB_ACTION_RESUME)
		j, _ = c.waitForSuccess(j)
		c.checkHistory(j, "moved for good from numerics class "+before+" to "+after, "is of numerics class "+before+", and the job continues in "+after)
		return j
	})
	if want := undisturbedDigest(t); got != want {
		t.Errorf("state digest %s, undisturbed %s", got, want)
	}
}

// TestJobStaysOnItsProcessor: no resume moves a job to arm64, and its reason says what to do.
func TestJobStaysOnItsProcessor(t *testing.T) {
	for before, after := range map[string]string{"cpu/amd64/avx2/aa": "cpu/arm64/neon/aa", "cuda/sm_90/aa": "cuda/sm_90-arm64/aa"} {
		testCluster(t, func(c *cluster) {
			old := c.startWorkerOn(c.openDeviceOf(before), "old", 5)
			j := c.submitJob(1)
			c.waitAtStep(5, old)
			j = c.pauseAfterNextStep(j, 5, old)
			old.stop()
			<-old.ended
			c.startWorkerOn(c.openDeviceOf(after), "new")
			for range 2 {
				c.controlJob(j, rpcpb.JobAction_JOB_ACTION_RESUME)
				<-time.After(20 * time.Second) // twice the holder timeout, on the simulated clock
			}
			j = c.waitForState(j, rpcpb.JobState_JOB_STATE_QUEUED)
			if !strings.Contains(j.Reason, "cannot move to arm64") || !strings.Contains(j.Reason, "job submit --resume") {
				c.Errorf("reason %q", j.Reason)
			}
		})
	}
}

func TestResumeInOneClassHasNoNote(t *testing.T) {
	testCluster(t, func(c *cluster) {
		if history := eventsOf(stoppedAndResumed(c)); strings.Contains(history, "numerics class") {
			c.Error(history)
		}
	})
}

// TestBFloat16Fault: a device that fails its check trains float32. A job in bfloat16 goes to a
// sound one at once, or else names the operator.
func TestBFloat16Fault(t *testing.T) {
	for _, x := range []struct{ precision, other, gang string }{
		{"float32", "", "[faulty]"}, {"bfloat16", "sound", "[sound]"}, {"bfloat16", "", ""},
	} {
		testCluster(t, func(c *cluster) {
			c.set = []string{"what.precision=" + x.precision}
			dev := c.openDevice()
			dev.bfloat16Fault = errors.New("attention is off by 9 %")
			if c.startWorkerOn(dev, "faulty"); x.other != "" {
				c.startWorker(x.other)
			}
			j := c.submitJob(len(c.workers))
			if x.gang == "" {
				if j = c.waitForState(j, rpcpb.JobState_JOB_STATE_FAILED); len(j.Generations) > 0 || !strings.Contains(j.Reason, "attention is off") {
					c.Errorf("%+v:\n%s", x, eventsOf(j))
				}
			} else if j, _ = c.waitForSuccess(j); len(j.Generations) != 1 || fmt.Sprint(j.Generations[0].Members) != x.gang {
				c.Errorf("%+v:\n%s", x, eventsOf(j))
			}
		})
	}
}
