package fates

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestBestSurvivesALoss: a member leaves at the best step, or while that step is on its way to a
// slow store and the gang has gone on.
func TestBestSurvivesALoss(t *testing.T) {
	for _, optimizer := range []string{"adamw", "program"} {
		for _, step := range []ringleader.Step{bestStep - 1, bestStep, bestStep + 1} {
			for victim := range 2 {
				t.Run(fmt.Sprint(optimizer, step, victim), func(t *testing.T) {
					testCluster(t, func(in *cluster) {
						c := startGated(in, delayFiles(300*time.Millisecond), []string{"what.optimizer.name=" + optimizer}, step)
						c.resumeFrom(1, c.workers...)
						c.waitAtStep(step, c.workers...)
						if synctest.Wait(); step < bestStep {
							c.workers[victim].stop() // it leaves after the next step
						} else {
							c.cutPower(c.workers[victim])
						}
						synctest.Wait()
						c.resumeFrom(step, c.workers...)
						c.finishRanked()
					})
				})
			}
		}
	}
}

// TestBestWithASlowEvaluation: the job makes all its steps during its first evaluation, and the
// worker that owes the others may die.
func TestBestWithASlowEvaluation(t *testing.T) {
	for _, dies := range []bool{false, true} {
		testCluster(t, func(in *cluster) {
			c := startCell(in, rankedToy, phase{point: "evaluate", step: 2})
			c.waitForEvent(c.job, "checkpoint at step 11 committed")
			if dies {
				c.cutPower(c.workers[0])
			}
			c.finishRanked()
		})
	}
}

// TestBestOfOneModel pauses a job in the evaluation of its best step. Its device has no room to
// evaluate a checkpoint later.
func TestBestOfOneModel(t *testing.T) {
	testCluster(t, func(in *cluster) {
		own := subject{set: append([]string{"what.optimizer.name=program"}, rankedToy.set...)}
		c := startCell(in, own, phase{point: "evaluate", step: bestStep, isEndless: true})
		c.awaitPhase()
		c.controlJob(c.job, rpcpb.JobAction_JOB_ACTION_PAUSE)
		c.awaitState(rpcpb.JobState_JOB_STATE_PAUSED)
		c.controlJob(c.job, rpcpb.JobAction_JOB_ACTION_RESUME)
		c.finishRanked()
	})
}

// TestBestWithoutCoordinators: the gang makes all its steps while no coordinator runs.
func TestBestWithoutCoordinators(t *testing.T) {
	testCluster(t, func(in *cluster) {
		c := startGated(in, nil, nil, 11)
		c.stopCoordinators()
		c.resumeFrom(1, c.workers...)
		c.waitAtStep(11, c.workers...)
		c.resumeFrom(11, c.workers...)
		<-time.After(5 * time.Second)
		c.startCoordinators(c.dir)
		c.finishRanked()
	})
}

// TestUnrankedSteps: training does not wait for a store that fails, and the job names the steps.
func TestUnrankedSteps(t *testing.T) {
	for _, fault := range []mem.Fault{{Err: checkpoints.ErrUnavailable}, {Hang: true}} {
		testCluster(t, func(in *cluster) {
			c := startGated(in, nil, nil, 11)
			c.store.Inject(func(mem.Op) mem.Fault { return fault })
			began := time.Now()
			c.resumeFrom(1, c.workers...)
			if c.waitAtStep(11, c.workers...); time.Since(began) > 2*time.Second {
				t.Errorf("%+v: ten steps of 0.1 s took %v", fault, time.Since(began))
			}
			c.resumeFrom(11, c.workers...)
			c.waitForEvent(c.job, "tries again")
			c.store.Inject(nil)
			c.job, _ = c.waitForSuccess(c.job)
			c.checkHistory(c.job, "steps 2 to 10 are unranked", "worker w0 on w0 cannot write to the store")
		})
	}
}
