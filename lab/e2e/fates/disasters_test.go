package fates

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

var disasterSequences = flag.Int("disasters", 3, "the number of sequences that TestDisasters draws")

// drawnJobs are the kinds of jobs in a sequence. Each one passes bestStep early, so retention has
// deleted the checkpoints around that step long before the job ends.
var drawnJobs = []subject{
	{"ranked", slices.Concat(rankedToy.set, []string{"what.steps=30"})},
	{"ranked, with one model", slices.Concat(rankedToy.set, []string{"what.steps=30", "what.optimizer.name=program"})},
	{"stops early", slices.Concat(toyJob, []string{"what.steps=40"})},
	plainToy,
}

var plainToy = subject{"portable, without checkpoints", []string{
	"what.program.file=toy.py", "what.program.source=toy", "what.examples_per_shard=1",
	"what.program.host=portable", "what.steps=60", "how.checkpoint.every=0",
}}

// result is what a user gets from a job.
type result struct {
	state      rpcpb.JobState
	last, best string // directories, whose names have the step and the digest
}

// TestDisasters draws sequences of submissions, backups, restores, reboots and returning machines.
// Each job must end as it does in an undisturbed cluster, and keep its results. A job that the
// coordinators forget while it trains must be named, and lose no step.
func TestDisasters(t *testing.T) {
	expected := map[string]result{}
	testSite(t, func(s *site) {
		for _, kind := range drawnJobs {
			expected[kind.name] = s.awaitResult(s.submit(kind, nil))
		}
	})
	seeds := []int{
		140345, // the curves cannot be stored while the best step is
		537744, // one member finds later checkpoints, and the other misses its generation's first
	}
	for i := range *disasterSequences {
		seeds = append(seeds, sample.Seed()+i)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testSite(t, func(s *site) {
				s.playSequence(rand.New(rand.NewPCG(uint64(seed), 0)))
				for _, id := range slices.Sorted(maps.Keys(s.jobs)) {
					kind := s.jobs[id].name
					if got := s.awaitResult(id); got != expected[kind] {
						s.Errorf("wrong result of %q: %v, expected %v\n%s", kind, got, expected[kind], eventsOf(s.readJob(id)))
					}
				}
			})
		})
	}
}

// playSequence plays one or two disasters, with everyday events before and after each backup.
func (s *site) playSequence(r *rand.Rand) {
	submit := func() { s.submit(drawnJobs[r.IntN(len(drawnJobs))], nil) }
	everyday := func() {
		for range 1 + r.IntN(2) {
			switch r.IntN(8) {
			case 0, 1, 2:
				submit()
			case 3:
				s.reboot(time.Duration(r.IntN(15))*time.Second, r.IntN(2) == 0)
			case 4:
				s.restartCoordinators()
			}
			s.pass(time.Duration(r.IntN(1<<(9+r.IntN(4)))) * time.Millisecond)
		}
	}
	submit()
	var saved savedState
	for round := range 1 + r.IntN(2) {
		if round == 0 || r.IntN(2) == 0 { // or else the same state returns twice
			everyday()
			saved = []func() savedState{s.saveBackup, s.saveBackup, s.saveDisks, s.saveDisks, s.saveNothing}[r.IntN(5)]()
		}
		everyday()
		s.turnBack(saved, r.IntN(4) == 0)
		if r.IntN(2) == 0 {
			s.bootOldMachines()
		}
		everyday()
	}
	if len(s.oldNodes) > 0 {
		s.pass(2 * keepEnded)
	}
}

// awaitResult waits for the end of a job, and checks that its store has its results.
func (s *site) awaitResult(id string) result {
	s.Helper()
	j := s.readJob(id)
	for began := time.Now(); j.EndedMs == 0; j = s.readJob(id) {
		if time.Since(began) > 2*time.Minute {
			s.Fatalf("a job does not end: %s\n%s", j.Reason, eventsOf(j))
		}
		s.pass(time.Second)
	}
	got := result{state: j.State, best: j.Best.GetDirectory()}
	if j.State != rpcpb.JobState_JOB_STATE_SUCCEEDED {
		return got
	}
	got.last = newestCheckpoint(j).Directory
	for _, dir := range []string{got.last, got.best} {
		if problems := checkpoints.Verify(s.Context(), s.findStore(storeOf(id)), dir); dir != "" && len(problems) > 0 {
			s.Errorf("a result is gone: %v\n%s", problems, eventsOf(j))
		}
	}
	return got
}
