package releases

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/loopback"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestRollingUpgrade replaces three coordinators and two workers of the last release, one at a time
// and during a job, and then brings the old workers back. The bits are those of the release on one
// worker.
func TestRollingUpgrade(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	old, today := shareFolder(t)
	old.writeFile("noise.py", noise)
	old.writeFile("job.yaml", noiseJob)
	old.writeFile("token", old.runCommand("token new"))
	addresses, err := loopback.FreeAddresses(3)
	noError(t, err)
	peers := strings.Join(addresses, ",")
	old.environment = append(old.environment, "RINGLEADER_COORDINATORS="+peers)
	today.environment = old.environment
	startCoordinator := func(s *site, i int) (kill func()) {
		return s.startDaemon(fmt.Sprintf("coordinator --data-dir coordinator%d --bind %s --peers %s --stores %s/jobs", i, addresses[i], peers, here))
	}
	startWorker := func(s *site, id string) (kill func()) {
		return s.startWorker("--id "+id+" --dir "+id, "CI_PAUSE=0.05")
	}
	job := &watchedJob{head: old}
	awaitProgress := func(members string) {
		t.Helper()
		job.awaitSteps(members, "")
		reached := job.Step
		job.await("the job goes on", func() bool { return job.Step > reached+2 })
	}

	var coordinators []func()
	for i := range addresses {
		coordinators = append(coordinators, startCoordinator(old, i))
	}
	killA, killB := startWorker(old, "old-a"), startWorker(old, "old-b")
	old.awaitFollowers(2)
	old.runCommand("job submit job.yaml --key gang")
	awaitProgress("old-a old-b")

	for i, kill := range coordinators {
		kill()
		startCoordinator(today, i)
		today.awaitFollowers(2)
		awaitProgress("old-a old-b")
	}
	killA()
	killA = startWorker(today, "new-a")
	awaitProgress("new-a old-b")
	killB()
	killB = startWorker(today, "new-b")
	awaitProgress("new-a new-b")

	killA()
	startWorker(old, "old-a")
	awaitProgress("new-b old-a")
	killB()
	startWorker(old, "old-b")
	awaitProgress("old-a old-b")

	today.runCommand("job pause --wait gang")
	job.await("the job is paused", func() bool { return job.State == "paused" })
	old.runCommand("local job.yaml --dir alone --workers 1 --stop-at", fmt.Sprint(job.Step))
	today.checkDigest(job.Spec.How.Store, old.runCommand("checkpoint digest alone"))
}

// awaitFollowers waits until a leader has a number of followers.
func (s *site) awaitFollowers(count int) {
	s.Helper()
	noError(s.T, local.Poll(s.Context(), limit, "a leader has its followers", func(context.Context) (bool, error) {
		list, _ := s.tryCommand("coordinator list") // fails until one leads
		return strings.Contains(list, "leads") && strings.Count(list, "follows") == count, nil
	}))
}
