package releases

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/cluster"
	"github.com/ringleader-dev/ringleader/internal/loopback"
)

const withExact24 = " --set what.reduction=exact24"

// wideShopJob has a gradient of several MiB.
var wideShopJob = strings.Replace(shopJob, "width: 16, dim: 16, item_hidden: 16", "width: 64, dim: 64, item_hidden: 8192", 1)

// compareExact24 trains job.yaml with exact24 in the last release, and in a gang of both versions.
func compareExact24(old, today *site) {
	today.Helper()
	const job = "job.yaml" + fiveShards + withExact24
	old.runCommand("local --lanes 1 --dir narrow " + job)
	today.checkDigest(trainTogether(old, today, job), old.runCommand("checkpoint digest narrow"))
}

// compareOnMachines trains job.yaml on two machines, each with a worker of version 0.8 and one of
// today's. Its gradient is long enough for the two versions to prefer different frames. With
// exact24, which 0.8 lacks, only today's workers may train it.
func compareOnMachines(old, today *site, want string) {
	today.Helper()
	today.runCommand("local job.yaml --lanes 1 --dir narrow" + fiveShards + withExact24)
	narrow := today.runCommand("checkpoint digest narrow")
	today.writeFile("token", today.runCommand("token new"))
	today.startCoordinator()
	old.environment = today.environment
	startWorkers := func(s *site, ids ...string) {
		for _, id := range ids {
			cmd := s.newCommand(s.Context(), "lab worker --lanes 1 --machine-size 2", "--id", id, "--dir", id)
			_, err := cmd.StdinPipe() // the worker ends with its input
			noError(s.T, err)
			noError(s.T, cmd.Start())
			s.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
		}
	}
	submit := func(key string, least int, settings string) {
		today.runCommand(fmt.Sprintf("job submit job.yaml --key %s --set how.workers.min=%d --set how.workers.max=4", key, least) + fiveShards + settings)
	}

	startWorkers(old, "a", "c")
	submit("early", 1, withExact24)
	today.awaitEnd("early", "failed")
	if j := today.showJob("early"); len(j.Generations) > 0 || !strings.Contains(j.Reason, "exact24 needs a worker of version 0.9") {
		today.Errorf("with only old workers: %+v", j)
	}

	startWorkers(today, "b", "d")
	submit("both", 4, "")
	today.checkDigest(today.awaitEnd("both", "succeeded"), want)
	if j := today.showJob("both"); !strings.Contains(fmt.Sprint(j.Events), "in two levels") {
		today.Errorf("want a gang with two levels: %+v", j)
	}

	submit("narrow", 2, withExact24)
	today.checkDigest(today.awaitEnd("narrow", "succeeded"), narrow)
	for _, g := range today.showJob("narrow").Generations {
		if slices.Contains(g.Members, "a") || slices.Contains(g.Members, "c") {
			today.Errorf("exact24 went to the workers %v", g.Members)
		}
	}
	refuseWithOldCoordinator(old, today)
}

// refuseWithOldCoordinator: whichever version leads, a cluster with both takes no job with exact24.
func refuseWithOldCoordinator(old, today *site) {
	today.Helper()
	addresses, err := loopback.FreeAddresses(6)
	noError(today.T, err)
	peers := strings.Join(addresses[:3], ",")
	today.environment = append(today.environment, "RINGLEADER_COORDINATORS="+peers)
	start := func(s *site, i int) (stop func()) {
		return s.startDaemon(fmt.Sprintf("coordinator --data-dir mixed%d --bind %s --http %s --peers %s --stores %s/mixed",
			i, addresses[i], addresses[3+i], peers, here))
	}
	awaitFollowers := func(n int) {
		noError(today.T, cluster.Poll(today.Context(), limit, "a leader has its followers", func(context.Context) (bool, error) {
			list, _ := today.tryCommand("coordinator list") // fails until one leads
			return strings.Contains(list, "leads") && strings.Count(list, "follows") == n, nil
		}))
	}
	wantRefusal := func() {
		awaitFollowers(2)
		_, err := today.tryCommand("job submit job.yaml" + withExact24)
		if today.Log(err); err == nil || !strings.Contains(err.Error(), `what.reduction is "exact24"`) {
			today.Error("want a refusal that names the reduction")
		}
	}
	stopOld, _, _ := start(old, 0), start(today, 1), start(today, 2)
	wantRefusal()
	stopOld() // so that one of today's leads
	awaitFollowers(1)
	start(old, 0)
	wantRefusal()
}
