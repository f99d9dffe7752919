package e2e

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestFailedEvaluationFailsTheRun: the state is stored, but only its own name exports it.
func TestFailedEvaluationFailsTheRun(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	job := writeProgram(t, countingExamples+"def evaluate(params, config): raise KeyError('score')", "steps: 2", "")
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "model.safetensors")
	expectFailure(t, exitcode.Failed, "step 2 is stored, but its evaluation has failed", "local", job, "--dir", dir, "--lanes=1")
	expectFailure(t, exitcode.Input, "has not succeeded: the evaluation of its last step", "checkpoint", "export", dir, "--out", file)
	mustRun(t, "checkpoint", "export", dir+"/step-last", "--out", file)
	expectFailure(t, exitcode.Input, `"no-such", which is no objection`, "local", job, "--dir", dir, "--set=what.program.waive=[no-such]")
	mustRun(t, "local", job, "--dir", dir, "--lanes=1", "--set=how.evaluate.required=false")
	mustRun(t, "checkpoint", "export", dir, "--out", file+"2")
}

// TestObjectionsOfWorkers: a new key continues the store's run with a changed file. The job has the
// objection as a value, whether a worker opens it or only finds the earlier attempt.
func TestObjectionsOfWorkers(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	p := writeLabelledProgram(t, "../../examples/programs/regression.py")
	d, willing := startForPrograms(t)
	willing.startWorker("w", "cpu")
	submit := slices.Concat([]string{"job", "submit", "--wait", "--set=how.store=" + t.TempDir()}, d.flags, p.describeJob())
	p.checkWarning(false, submit, "--key=first", "--set=how.stop_at=2")
	p.correctLabels()
	p.checkObjection(submit, "--key=here")
	waiver := p.checkObjection(submit, "--key=there", "--open-on-worker")
	for _, key := range []string{"here", "there"} {
		if got := d.showJob(key).ReasonDetail; len(got.Objections) != 1 || !strings.Contains(got.Waiver, got.Objections[0].Name) {
			t.Errorf("job %s has failed with %+v; want one objection and its waiver", key, got)
		}
	}
	p.checkWarning(true, submit, "--key=there", "--open-on-worker", waiver)
}

// TestHostsThatDifferShareNoGang: the job waits without the worker that computes differently, until
// a waiver lets it in.
func TestHostsThatDifferShareNoGang(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	d, willing := startForPrograms(t)
	willing.startWorker("a-other", "cpu", pythontest.OtherCPU(t, pythontest.NumPy(t))...)
	willing.startWorker("b-usual", "cpu")
	ask := func(args ...string) string { return mustRun(t, append(args, d.flags...)...) }
	ask("job", "submit", writeProgram(t, countingExamples, "steps: 4", "workers: {min: 2}"), "--key=both")
	noError(t, local.Poll(t.Context(), limit, "the job waits without the other host", func(context.Context) (bool, error) {
		reason := d.showJob("both").Reason
		return strings.Contains(reason, "a-other") && strings.Contains(reason, "objection other-host"), nil
	}))
	if j := d.showJob("both"); j.Step != 0 {
		t.Errorf("the job has made %d steps", j.Step)
	}
	expectFailure(t, exitcode.Input, "only the names of objections", append([]string{"job", "set", "both", "what.program.waive=[precision]"}, d.flags...)...)
	ask("job", "set", "both", "what.program.waive=[other-host]")
	ask("job", "watch", "both")
}

func TestNewStoresAreClosed(t *testing.T) {
	t.Parallel()
	stores := filepath.Join(t.TempDir(), "new", "jobs")
	d := startCoordinator(t, "--stores", stores)
	mustRun(t, append([]string{"job", "submit", writeJob(t, 1)}, d.flags...)...)
	noError(t, local.Poll(t.Context(), limit, "the folder exists", func(context.Context) (bool, error) {
		_, err := os.Stat(stores)
		return err == nil, nil
	}))
	if info, err := os.Stat(stores); err != nil || info.Mode().Perm()&0o007 != 0 {
		t.Errorf("--stores is %v, %v; want no access for others", info, err)
	}
}
