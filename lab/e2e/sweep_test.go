package e2e

import (
	"encoding/json"
	"errors"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// sweeper submits sweeps of one job file to a cluster.
type sweeper struct {
	*daemons
	job string
}

func newSweeper(t *testing.T) sweeper { return sweeper{startCoordinator(t), writeJob(t, 4)} }

// submit submits the sweep "tune", and fails the test unless the command has this exit code and
// says this on standard error. It returns the lines of standard output.
func (s sweeper) submit(code int, says string, args ...string) []string {
	s.Helper()
	out, errs, err := runProgram(s.T, slices.Concat([]string{"job", "submit", s.job, "--key", "tune", "--set", "how.store=" + filepath.Join(s.dir, "stores")}, args, s.flags)...)
	got := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	}
	if got != code || !strings.Contains(errs, says) {
		s.Fatalf("%q: %v, want exit code %d and %q:\n%s", args, err, code, says, errs)
	}
	return slices.Collect(strings.Lines(out))
}

func (s sweeper) run(args ...string) string { return mustRun(s.T, append(args, s.flags...)...) }

func (s sweeper) listStates() (states []string) {
	var jobs []api.Job
	noError(s.T, json.Unmarshal([]byte(s.run("job", "list", "--json")), &jobs))
	for _, j := range jobs {
		states = append(states, j.Key+" "+j.State)
	}
	return states
}

// TestSweep submits half of a sweep, then all of it, and trains it after one job was cancelled. One
// job must have the bits that it has alone.
func TestSweep(t *testing.T) {
	slowtest.Mark(t)
	s := newSweeper(t)
	grid := []string{"--sweep", "what.optimizer.lr=0.01,0.003", "--sweep", "what.seed=1,2"}
	half := s.submit(0, "2 jobs, 2 of them new", "--sweep", "what.seed=1,2", "--sweep", "what.optimizer.lr=0.01")
	if ids := s.submit(0, "4 jobs, 2 of them new", grid...); len(ids) != 4 || !slices.Equal(ids[:2], half) {
		t.Fatalf("ids %q after %q", ids, half)
	}
	if lines := s.submit(0, "4 jobs, 0 of them new", append(grid, "--json")...); len(lines) != 4 || !strings.Contains(lines[0], `"id":"`+strings.TrimSpace(half[0])+`"`) {
		t.Errorf("--json without --wait: %q", lines)
	}
	s.submit(exitcode.Unreachable, "4 of 4 jobs have not ended", append(grid, "--wait", "--timeout", "1ms")...)
	s.run("job", "cancel", "tune:lr=0.003:seed=1")
	s.startWorker("w", "cpu")
	s.submit(exitcode.Failed, "1 of 4 jobs have not succeeded", append(grid, "--wait")...)

	last := map[string]api.Job{}
	for _, line := range s.submit(0, "4 jobs, 0 of them new", append(grid, "--retry", "--wait", "--json")...) {
		var j api.Job
		noError(t, json.Unmarshal([]byte(line), &j))
		last[j.Key] = j
	}
	digests := map[string]string{}
	for key, j := range last {
		if j.State != "succeeded" || !strings.Contains(mustRun(t, "checkpoint", "list", filepath.Join(s.dir, "stores", key)), j.Checkpoints[0].StateDigest) {
			t.Fatalf("job %+v", j)
		}
		digests[j.Checkpoints[0].StateDigest] = key
	}
	_, alone := s.trainJob(s.job, "what.optimizer.lr=0.003", "what.seed=1")
	if len(digests) != 4 || !strings.Contains(alone, "state digest "+last["tune:lr=0.003:seed=1"].Checkpoints[0].StateDigest) {
		t.Errorf("state digests %v, and alone:\n%s", digests, alone)
	}
	if out := s.run("job", "list", "--sweep", "tune", "--search", "lr=0.003"); strings.Count(out, "\n") != 3 || !strings.Contains(out, " tune:lr=0.003:seed=2 ") {
		t.Errorf("job list:\n%s", out)
	}
}

// TestBadSweepSubmitsNothing has a fault in the last job of each sweep.
func TestBadSweepSubmitsNothing(t *testing.T) {
	slowtest.Mark(t)
	s := newSweeper(t)
	s.run("queue", "set", "ads")
	s.submit(0, "", "--sweep", "what.seed=3")
	s.run("job", "cancel", "tune:seed=3")
	s.submit(exitcode.Input, "the job with what.seed=x", "--sweep", "what.seed=1,2,x")
	s.submit(exitcode.Input, "what.data_digest", "--sweep", `what.data_digest="",`+strings.Repeat("0", 64))
	s.submit(exitcode.Input, `how.queue is "feed"`, "--sweep", "how.queue=ads,feed")
	s.submit(exitcode.Input, "has another spec", "--sweep", "what.seed=1,2,3", "--set", "what.steps=5", "--retry")
	s.submit(exitcode.Usage, "sets the field too", "--sweep", "what.seed=1,2", "--set", "what.seed=5")
	if got := s.listStates(); !slices.Equal(got, []string{"tune:seed=3 cancelled"}) {
		t.Fatalf("jobs %q", got)
	}
	s.submit(exitcode.Unreachable, "are cancelled", "--sweep", "what.seed=1,2", "--wait", "--timeout", "1ms", "--cancel-on-exit")
	if got := s.listStates(); !slices.Equal(got, []string{"tune:seed=3 cancelled", "tune:seed=1 cancelled", "tune:seed=2 cancelled"}) {
		t.Fatalf("jobs %q", got)
	}
}

// TestSweepStopsAtRefusedJob: if a worker cannot open the first job, the others are not submitted.
// The corrected sweep takes over the key.
func TestSweepStopsAtRefusedJob(t *testing.T) {
	slowtest.Mark(t)
	s := newSweeper(t)
	s.startWorker("w", "cpu")
	s.submit(exitcode.Input, "stopped after 1 of 3 jobs", "--sweep", "what.seed=1,2,3", "--set", "what.data="+filepath.Join(s.dir, "missing"))
	s.submit(0, "3 jobs, 3 of them new", "--sweep", "what.seed=1,2,3", "--open-on-worker", "--wait")
}
