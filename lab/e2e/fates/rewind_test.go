package fates

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// rewoundJob keeps only one checkpoint, so retention soon deletes the ones that a backup lists.
var rewoundJob = []string{"what.steps=30", "how.checkpoint.every=10", "how.checkpoint.keep=1", "how.deadlines.hang=40s"}

// saveState returns a function that turns the coordinator's state back to the present one.
type saveState func(c *cluster) (turnBack func())

var waysBack = map[string]saveState{"restore": takeBackup, "disk snapshot": copyDisk}

// takeBackup is a saveState with a backup and a restore.
func takeBackup(c *cluster) func() {
	backup, err := c.tool.BackUp(c.Context())
	if err != nil {
		c.Fatal(err)
	}
	return func() {
		c.stopCoordinators()
		c.dir = c.TempDir()
		if err := coordinator.RestoreDir(filepath.Join(c.dir, "0"), bytes.NewReader(backup)); err != nil {
			c.Fatal(err)
		}
		c.startCoordinators(c.dir)
	}
}

// copyDisk is a saveState of which the coordinator is never told. It restarts twice before it
// returns to the copy, so that the workers have seen a higher term than the next one.
func copyDisk(c *cluster) func() {
	synctest.Wait()
	copied := c.TempDir()
	if err := os.CopyFS(copied, os.DirFS(c.dir)); err != nil {
		c.Fatal(err)
	}
	for range 2 {
		c.stopCoordinators()
		c.startCoordinators(c.dir)
		c.waitFor("a leader", c.nodes[0].Leading)
	}
	return func() {
		c.stopCoordinators()
		c.dir = copied
		c.startCoordinators(c.dir)
	}
}

// TestStateGoesBackInTime turns the coordinator's state back in each phase of a job. The job must
// go on from the newest checkpoint, or from a later state, and end with the undisturbed digest.
func TestStateGoesBackInTime(t *testing.T) {
	want := undisturbedDigest(t, rewoundJob...)
	for _, story := range []struct {
		name   string
		run    func(*cluster, saveState) *rpcpb.JobInfo
		stored int64 // the newest checkpoint when the state goes back
	}{
		{"the gang has grown", gangGrowsAfterSaving, 20},
		{"the job was queued", jobStartsAfterSaving, 20},
		{"the job was queued, and has ended", jobEndsAfterSaving, 30},
		{"a worker returns from a gang with the present number", numberIsUsedTwice, 20},
	} {
		for way, save := range waysBack {
			t.Run(story.name+", "+way, func(t *testing.T) {
				testCluster(t, func(c *cluster) {
					c.set = rewoundJob
					j, got := c.waitForSuccess(story.run(c, save))
					if first := newestGeneration(j).FirstStep; got != want || first < story.stored {
						t.Errorf("digest %s from step %d on; expected %s, from step %d or later:\n%s", got, first, want, story.stored, eventsOf(j))
					}
					c.checkCurves(j)
				})
			})
		}
	}
}

// waitUntilStored waits until the workers are at a step, and the checkpoint before is committed.
func (c *cluster) waitUntilStored(j *rpcpb.JobInfo, step ringleader.Step, ws ...*process) {
	c.Helper()
	c.waitAtStep(step, ws...)
	c.waitForEvent(j, fmt.Sprintf("checkpoint at step %d committed", step/10*10))
	// The workers hear of the commit after the history has it, and would skip the next checkpoint
	// until then. The clock moves only when all of them wait.
	<-time.After(time.Second)
}

// trainUntil21 starts a worker that stores the steps 10 and 20, and then waits at step 21. It also
// waits in between, because a gang skips a checkpoint while the one before is under way.
func (c *cluster) trainUntil21(j *rpcpb.JobInfo) *process {
	c.Helper()
	w := c.startWorker("w0", 11, 21)
	c.waitUntilStored(j, 11, w)
	c.resumeFrom(11, w)
	c.waitUntilStored(j, 21, w)
	return w
}

// releaseLater lets the workers go on from a step after they have found the new leader.
func (c *cluster) releaseLater(step ringleader.Step, ws ...*process) {
	<-time.After(3 * time.Second)
	c.resumeFrom(step, ws...)
}

func gangGrowsAfterSaving(c *cluster, save saveState) *rpcpb.JobInfo {
	w0 := c.startWorker("w0", 11, 12, 21)
	j := c.submitJob(1)
	c.waitUntilStored(j, 11, w0)
	turnBack := save(c)
	c.startWorker("w1")
	c.resumeWithJoiner(11, 12, w0)
	c.waitUntilStored(j, 21, w0)
	turnBack()
	c.waitForEvent(j, "the coordinators' state has gone back in time")
	c.resumeFrom(21, w0)
	return j
}

func jobStartsAfterSaving(c *cluster, save saveState) *rpcpb.JobInfo {
	j := c.submitJob(0)
	turnBack := save(c)
	w0 := c.trainUntil21(j)
	turnBack()
	c.releaseLater(21, w0)
	return j
}

func jobEndsAfterSaving(c *cluster, save saveState) *rpcpb.JobInfo {
	j := c.submitJob(0)
	turnBack := save(c)
	c.startWorker("w0")
	c.waitForSuccess(j)
	turnBack()
	return j
}

// numberIsUsedTwice cuts the only worker of generation 1 off. The queued job gets a different
// generation 1, and then the worker returns.
func numberIsUsedTwice(c *cluster, save saveState) *rpcpb.JobInfo {
	j := c.submitJob(0)
	turnBack := save(c)
	w0 := c.trainUntil21(j)
	c.net.Cut("w0:1", true)
	turnBack()
	w1 := c.startWorker("w1", 22)
	c.waitAtStep(22, w1)
	c.net.Cut("w0:1", false)
	c.waitForEvent(j, "lacks a generation 1")
	c.resumeFrom(21, w0)
	c.releaseLater(22, w1)
	return j
}

// TestWorkerOfAForgottenJob: the worker trains a job that the saved state lacks, while that state
// has the worker in the gang of a job that has since succeeded.
func TestWorkerOfAForgottenJob(t *testing.T) {
	for way, save := range waysBack {
		t.Run(way, func(t *testing.T) {
			testCluster(t, func(c *cluster) {
				c.set = rewoundJob
				w0 := c.startWorker("w0", 11, 35)
				j := c.submitJob(1)
				c.waitUntilStored(j, 11, w0)
				turnBack := save(c)
				c.resumeFrom(11, w0)
				_, want := c.waitForSuccess(j)
				later := c.submitJob(1, "what.steps=40", "how.checkpoint.every=100")
				c.waitFor("the later job has passed step 11", func() bool {
					now, err := c.tool.Get(c.Context(), later.Id)
					return err == nil && now.Progress.GetStep() > 11
				})
				c.waitAtStep(35, w0)
				turnBack()
				j, got := c.waitForSuccess(j)
				if first := newestGeneration(j).FirstStep; got != want || first != 30 {
					t.Errorf("digest %s from step %d on; expected %s without a step:\n%s", got, first, want, eventsOf(j))
				}
			})
		})
	}
}
