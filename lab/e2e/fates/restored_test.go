package fates

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// endlessJob trains until the test ends, and stores no checkpoint by itself.
var endlessJob = subject{"endless", slices.Concat(plainToy.set, []string{"what.steps=100000"})}

func (s *site) awaitStep(id string, step int64) {
	s.Helper()
	s.waitFor("a step of "+id, func() bool {
		<-time.After(90 * time.Millisecond)
		return s.readJob(id).Progress.GetStep() >= step
	})
}

// returnTo is turnBack without an operator who continues the forgotten jobs.
func (s *site) returnTo(saved savedState) {
	s.jobs = nil
	s.turnBack(saved, false)
}

func (s *site) listForgotten(cl *client.Client) []*rpcpb.ForgottenJob {
	s.Helper()
	info, err := cl.Cluster(s.Context())
	s.check(err)
	return info.ForgottenJobs
}

// TestSurvivingGangReportsItsBest: the best step lies between the saved state and the disaster. A
// search that fails until a further leader has taken over is not forgotten.
func TestSurvivingGangReportsItsBest(t *testing.T) {
	for _, save := range []func(*site) savedState{(*site).saveBackup, (*site).saveDisks} {
		for _, kind := range drawnJobs[1:3] {
			testSite(t, func(s *site) {
				id := s.submit(kind, nil)
				s.awaitStep(id, 2)
				saved := save(s)
				s.awaitStep(id, 11)
				store := s.findStore(storeOf(id))
				store.Refuse("list", checkpoints.ErrUnavailable)
				s.returnTo(saved)
				s.pass(time.Second)
				s.restartCoordinators()
				store.Inject(nil)
				s.awaitResult(id)
				j := s.readJob(id)
				if j.Best.GetStep() != bestStep || strings.Contains(eventsOf(j), "unranked") {
					t.Errorf("%s: the best checkpoint is %v; expected step %d, and no warning:\n%s", kind.name, j.Best, bestStep, eventsOf(j))
				}
			})
		}
	}
}

// TestInheritedBestOutlivesTheLeader: a job resumes a run, and is forgotten before its first
// checkpoint. Its workers then copy the run's best checkpoint after they have stopped training. The
// score must reach the store too, since the third job cannot evaluate that checkpoint again.
func TestInheritedBestOutlivesTheLeader(t *testing.T) {
	testSite(t, func(s *site) {
		id := s.submit(drawnJobs[1], nil)
		s.awaitStep(id, bestStep+1)
		for range 2 {
			s.turnBack(s.saveNothing(), false)
			id = slices.Collect(maps.Keys(s.jobs))[0]
			s.awaitStep(id, 1)
		}
		s.awaitResult(id)
		if j := s.readJob(id); j.Best.GetStep() != bestStep {
			t.Errorf("the best checkpoint is %v; expected step %d:\n%s", j.Best, bestStep, eventsOf(j))
		}
	})
}

// TestSearchHurtsNoOrdinaryJob: the leader changes, and nothing is lost. The job ends even if its
// workers can never list the store, and only an unexpected error causes a note.
func TestSearchHurtsNoOrdinaryJob(t *testing.T) {
	for _, refusal := range []error{nil, checkpoints.ErrDenied, checkpoints.ErrUnavailable} {
		testSite(t, func(s *site) {
			id := s.submit(drawnJobs[2], nil)
			s.awaitStep(id, 9)
			s.findStore(storeOf(id)).Refuse("list", refusal)
			s.restartCoordinators()
			s.awaitResult(id)
			j := s.readJob(id)
			hasNote := strings.Contains(eventsOf(j), "note:")
			if j.Best.GetStep() != bestStep || len(j.Generations) != 1 || hasNote != (refusal == checkpoints.ErrUnavailable) {
				t.Errorf("listing fails with %v: the best checkpoint is %v:\n%s", refusal, j.Best, eventsOf(j))
			}
		})
	}
}

// TestForgottenJobIsListed: an administrator sees the job, also after a restart, until it is
// continued.
func TestForgottenJobIsListed(t *testing.T) {
	testSite(t, func(s *site) {
		id := s.submit(endlessJob, nil)
		s.awaitStep(id, 5)
		s.returnTo(s.saveNothing())
		s.pass(3 * time.Second)
		s.returnTo(s.saveBackup()) // the record passes through a snapshot
		listed := s.listForgotten(s.tool)
		if len(listed) != 1 || listed[0].Id != id || listed[0].Owner != "test" || listed[0].StoredStep < 5 {
			t.Fatalf("the forgotten jobs are %v; expected %s of test, with step 5 or a later one", listed, id)
		}
		other := s.newClient("other", identitytest.Coordinator(t, s.keys))
		defer other.Close()
		if shown := s.listForgotten(other); len(shown) > 0 {
			t.Errorf("a caller who is no administrator sees %v", shown)
		}
		s.continueForgotten(id, endlessJob, listed[0].StoredStep)
		if left := s.listForgotten(s.tool); len(left) > 0 {
			t.Errorf("a job that was continued is still listed: %v", left)
		}
	})
}

// TestForgottenJobLeavesAForeignStoreAlone: the store was deleted, taken by another job, or has a
// damaged claim.
func TestForgottenJobLeavesAForeignStoreAlone(t *testing.T) {
	for content, says := range map[string]string{
		"":                     "may have been deleted",
		`{"job": "job-other"}`: "its claim names job-other",
		"{":                    "could not store its state",
	} {
		testSite(t, func(s *site) {
			// A second member might attach later, and store its curves as usual until then.
			id := s.submit(subject{set: slices.Concat(endlessJob.set, []string{"how.workers.max=1"})}, nil)
			s.awaitStep(id, 5)
			store := s.findStore(storeOf(id))
			s.check(store.Delete(s.Context(), claim.FileName))
			if content != "" {
				store.Set(claim.FileName, []byte(content))
			}
			var changes atomic.Int32
			store.Inject(func(op mem.Op) mem.Fault {
				if (op.Kind == "put" || op.Kind == "delete") && s.hasLogged("does not know") {
					changes.Add(1)
				}
				return mem.Fault{}
			})
			s.returnTo(s.saveNothing())
			s.awaitResult(s.submit(drawnJobs[0], nil))
			if changes.Load() > 0 || !s.hasLogged(says) {
				t.Errorf("claim %q: %d changes of the store; expected none, and %q in the log", content, changes.Load(), says)
			}
		})
	}
}

// TestMistakenRestore: an operator restores one coordinator, although the other two are healthy.
func TestMistakenRestore(t *testing.T) {
	testSite(t, func(s *site) {
		kept := s.submit(drawnJobs[0], nil)
		s.awaitResult(kept)
		backup, err := s.tool.BackUp(s.Context())
		s.check(err)
		s.controlJob(s.readJob(kept), rpcpb.JobAction_JOB_ACTION_KEEP)
		restored := s.TempDir()
		s.check(coordinator.RestoreDir(filepath.Join(restored, "0"), bytes.NewReader(backup)))
		s.check(s.nodes[0].Close())
		s.oldNodes = slices.Clone(s.nodes[1:])
		s.oldDir = s.dir
		s.nodes = []*coordinator.Coordinator{s.startNode(restored, 0, s.peers)}
		s.check(s.tool.Close())
		s.tool, err = client.Dial(s.peers[1:], identitytest.Admin(t, keys), client.Options{Dialer: s.net.Dialer("tool")})
		s.check(err)

		// Only the restored coordinator leads during an election, and gets no worker.
		s.awaitWorkers()
		s.stopOldMachines()
		s.bootOldMachines()
		s.awaitWorkers()
		s.pass(2*keepEnded + 10*time.Second)
		s.awaitResult(kept)

		// The workers move when their cluster fails, and return only when they are sent back.
		s.stopOldMachines()
		<-time.After(5 * time.Second)
		s.stopCoordinators()
		s.bootOldMachines()
		s.pass(10 * time.Second)
		if n := s.countAttached(); n > 0 {
			t.Errorf("%d workers have returned by themselves", n)
		}
		for _, w := range s.workers {
			s.check(os.Remove(filepath.Join(s.workersDir, w.name)))
		}
		s.awaitWorkers()
	})
}
