package releases

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/loopback"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestUpgradeToAPool: a cluster of 0.8 is upgraded one process at a time while a job trains.
// A worker with --exit-when-idle stays under the old leader, and leaves under the new one.
func TestUpgradeToAPool(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	old, today := shareFolder(t)
	old.binary = buildRelease(t, version08)
	old.writeFile("noise.py", noise)
	old.writeFile("job.yaml", noiseJob)
	old.writeFile("token", old.runCommand("token new"))
	addresses, err := loopback.FreeAddresses(3)
	noError(t, err)
	peers := strings.Join(addresses, ",")
	old.environment = append(old.environment, "RINGLEADER_COORDINATORS="+peers)
	today.environment = old.environment
	startNode := func(s *site, i int) (kill func()) {
		return s.startDaemon(fmt.Sprintf("coordinator --data-dir c%d --bind %s --peers %s --stores %s/jobs", i, addresses[i], peers, here))
	}
	nodes := []func(){startNode(old, 0), startNode(old, 1), startNode(old, 2)}
	killA, killB := old.startWorker("--id a --dir a", "PAUSE=0.2"), old.startWorker("--id b --dir b", "PAUSE=0.2")
	old.runCommand("job submit job.yaml --key gang")
	job := &watchedJob{head: today}
	job.awaitSteps("a b", "")

	log, err := os.Create(filepath.Join(today.dir, "idle.log"))
	noError(t, err)
	defer log.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*limit)
	defer cancel()
	idle := today.newCommand(ctx, "worker --id idle --dir idle --exit-when-idle 5s") // no programs
	idle.Stderr = log
	noError(t, idle.Start())
	job.await("the worker says that it stays", func() bool { return strings.Contains(today.readFile("idle.log"), "will stay") })
	killA()
	today.startWorker("--id c --dir c --exit-when-idle 5s", "PAUSE=0.2")
	job.awaitSteps("b c", "")
	for i, kill := range nodes {
		out, err := today.tryCommand("worker wanted")
		if isOld := out == "" && strings.Contains(fmt.Sprint(err), "upgrade the coordinators"); !isOld && (i == 0 || out != "4\n") {
			t.Errorf("with %d new coordinators, the demand is %q: %v", i, out, err)
		}
		kill()
		startNode(today, i)
		job.await("all coordinators are back", func() bool {
			list, err := today.tryCommand("coordinator list")
			return err == nil && !strings.Contains(list, "away")
		})
	}
	if err := idle.Wait(); err != nil || !strings.Contains(today.readFile("idle.log"), "dismissed") {
		t.Errorf("want a dismissal and exit code 0: %v\n%s", err, today.readFile("idle.log"))
	}
	if out := today.runCommand("worker wanted"); out != "4\n" {
		t.Errorf("%q workers are wanted; want 4", out)
	}
	killB()
	job.awaitSteps("c", "")
	if shown := today.runCommand("job show gang --json"); !strings.Contains(shown, `"compute_share"`) {
		t.Errorf("the job has no share of computing: %s", shown)
	}
	today.runCommand("job pause gang")
	job.await("the pool is empty", func() bool {
		return job.State == "paused" && !strings.Contains(today.runCommand("worker list"), "\nc ")
	})
	old.runCommand("local job.yaml --dir alone --workers 1 --stop-at", fmt.Sprint(job.Step))
	today.checkDigest(job.Spec.How.Store, old.runCommand("checkpoint digest alone"))
}
