package fates

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringleader-dev/ringleader/worker"
)

// TestSignalToAllProcesses stops the coordinator together with the workers, which notice the signal
// in the same step or one after the other. The restarted cluster repeats no step.
func TestSignalToAllProcesses(t *testing.T) {
	for name, lag := range map[string]time.Duration{"at once": 0, "in turn": 500 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			testCluster(t, func(in *cluster) {
				c := startGated(in, nil, nil, bestStep)
				c.resumeFrom(1, c.workers...)
				c.waitAtStep(bestStep, c.workers...)
				c.stopCoordinators()
				began := time.Now()
				for i, w := range c.workers {
					time.AfterFunc(time.Duration(i)*lag, w.stop)
				}
				<-time.After(time.Millisecond)
				c.resumeFrom(bestStep, c.workers...)
				if c.running.Wait(); time.Since(began) > 6*time.Second {
					t.Errorf("the workers end after %v", time.Since(began))
				}
				c.startCoordinators(c.dir)
				c.startWorkers([]string{"w0", "w1", "w2"})
				c.finishRanked()
				c.checkHistory(c.job, "checkpoint at step 7 committed")
				if first := newestGeneration(c.job).FirstStep; first < 7 {
					t.Errorf("the job goes on at step %d, want 7", first)
				}
			})
		})
	}
}

// TestDrainWaitsForAnUpload: the last checkpoint takes longer than a drain may, and advances.
func TestDrainWaitsForAnUpload(t *testing.T) {
	testCluster(t, func(in *cluster) {
		c := startGated(in, delayFiles(12*time.Second), []string{"how.deadlines.store=20s"})
		for _, w := range c.workers {
			w.stop()
		}
		synctest.Wait()
		c.resumeFrom(1, c.workers...)
		c.running.Wait()
		if c.checkStored(2); len(c.job.Generations) != 1 {
			t.Error("the upload was begun again")
		}
	})
}

// TestUnstoredStateIsLogged: a worker that is told to stop has neither a leader nor a store.
func TestUnstoredStateIsLogged(t *testing.T) {
	testCluster(t, func(c *cluster) {
		var log strings.Builder
		c.configure = func(cfg *worker.Config) {
			cfg.Log, cfg.DrainLimit = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError})), time.Second
		}
		w0 := c.startWorker("w0", 1)
		c.submitJob(1)
		c.waitAtStep(1, w0)
		c.cutPower(w0)
		if c.running.Wait(); !strings.Contains(log.String(), "a state that is not stored") {
			t.Errorf("the worker's errors are %q", &log)
		}
	})
}
