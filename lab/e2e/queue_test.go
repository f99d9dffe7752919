package e2e

import (
	"context"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/cluster/local"
)

// TestQueues: a job waits for the limit of its queue, and bad queues get a clear answer.
func TestQueues(t *testing.T) {
	d := startCoordinator(t, "--stores", t.TempDir())
	run := func(args ...string) (string, int) {
		t.Helper()
		stdout, stderr, err := runProgram(t, append(args, d.flags...)...)
		return stdout + stderr, exitCode(err)
	}
	file := writeJob(t, 4)
	for _, x := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"job", "submit", file, "--set", "how.queue=ads"}, 3, `how.queue is "ads", but the cluster has no queues`},
		{[]string{"queue", "set", "ads", "--guarantee", "cpu=3", "--limit", "cpu=2"}, 3, "the limit of 2 workers with cpu is below the guarantee of 3"},
		{[]string{"queue", "set", "ads", "--limit", "gpu=2"}, 3, `device "gpu": allowed: cpu, cuda`},
		{[]string{"queue", "set", "a b"}, 3, "want 1 to 63 letters"},
		{[]string{"queue", "set", "default", "--limit", "cpu=1"}, 3, "takes no settings"},
		{[]string{"queue", "delete", "ads", "--dry-run"}, 3, "ringleader: delete queue ads: not found"},
		{[]string{"queue", "delete", "ads"}, 3, "ringleader: delete queue ads: not found"},
		{[]string{"queue", "set", "ads", "--limit", "cpu=1", "--weight", "2"}, 0, "note: created queue ads"},
		{[]string{"queue", "set", "ads", "--guarantee", "cpu=1"}, 0, "note: queue ads: set the cpu guarantee to 1"},
		{[]string{"job", "submit", file, "--key", "k", "--set", "how.queue=ads", "--set", "how.workers.min=2"}, 0, "job-"},
		{[]string{"job", "show", "k"}, 0, "waiting: min 2 workers with cpu, and queue ads has 0 of its limit of 1"},
		{[]string{"queue", "delete", "ads", "--dry-run"}, 3, "has not ended"},
		{[]string{"queue", "delete", "ads"}, 3, "has not ended"},
		{[]string{"queue", "list"}, 0, "ads        2       0        1        cpu: 0, guarantee 1, limit 1"},
		{[]string{"job", "set", "k", "how.queue="}, 0, ": how.queue="},
		{[]string{"job", "show", "k"}, 0, "waiting: 0 of min 2 workers"},
		{[]string{"queue", "delete", "ads"}, 0, ""},
	} {
		if out, code := run(x.args...); code != x.code || !strings.Contains(out, x.want) {
			t.Errorf("%v: exit code %d, want %d:\n%swant %s", x.args, code, x.code, out, x.want)
		}
	}
	run("queue", "set", "feed")
	setSecret(t, "HF_TOKEN", hubToken, append([]string{"--queue", "feed"}, d.flags...)...)
	for _, flag := range []string{"--dry-run", "--dry-run=false"} {
		if out, code := run("queue", "delete", "feed", flag); code != 0 || !strings.Contains(out, "secrets of queue feed: HF_TOKEN") {
			t.Errorf("%s: exit code %d: %s", flag, code, out)
		}
	}
}

// A lower limit leaves a running job its workers, and the command says so on standard error.
func TestQueueSetReportsJobsAboveTheLimit(t *testing.T) {
	t.Parallel()
	d := startCoordinator(t, "--stores", t.TempDir())
	d.startWorker("w0", "cpu")
	d.startWorker("w1", "cpu")
	run := func(args ...string) string { t.Helper(); return mustRun(t, append(args, d.flags...)...) }
	run("queue", "set", "ads")
	run("job", "submit", writeJob(t, 1_000_000), "--key", "k", "--set", "how.queue=ads", "--set", "how.workers.min=2")
	noError(t, local.Poll(t.Context(), limit, "the job has its workers", func(context.Context) (bool, error) {
		return strings.Contains(run("queue", "list"), "cpu: 2"), nil
	}))
	stdout, stderr, err := runProgram(t, append([]string{"queue", "set", "ads", "--limit", "cpu=1"}, d.flags...)...)
	if err != nil || stdout != "" || !strings.Contains(stderr, "keep their 2 cpu workers, although the limit is 1") {
		t.Errorf("queue set: %v\nstandard output: %s\nstandard error: %s", err, stdout, stderr)
	}
	run("job", "cancel", "k")
}

// TestLabels: a job waits for a worker with its labels.
func TestLabels(t *testing.T) {
	d := startCoordinator(t, "--stores", t.TempDir())
	d.startWorker("w0", "cpu")
	run := func(args ...string) string { t.Helper(); return mustRun(t, append(args, d.flags...)...) }
	id := strings.TrimSpace(run("job", "submit", writeJob(t, 4), "--set", "how.where.rack=a7"))
	if out := run("job", "show", id); !strings.Contains(out, "waiting: 0 of min 1 workers with cpu and rack=a7; no worker has the labels of how.where") {
		t.Errorf("job without a worker:\n%s", out)
	}
	d.startDaemon(nil, append([]string{"worker", "--id", "w1", "--dir", filepath.Join(d.dir, "w1"), "--label", "rack=a7", "--label", "room=2"}, d.flags...)...)
	run("job", "watch", id, "--timeout", "1m")
	if out := run("job", "show", id); !strings.Contains(out, "started at step 0 on w1\n") {
		t.Errorf("job with a worker:\n%s", out)
	}
	if out := run("worker", "list"); !strings.Contains(out, "rack=a7,room=2") {
		t.Errorf("workers:\n%s", out)
	}
}

func TestWorkerListShowsEncryption(t *testing.T) {
	for _, mode := range []string{"on", "off"} {
		d := startCoordinator(t, "--stores", t.TempDir(), "--ring-encryption", mode)
		d.startWorker("w0", "cpu")
		run := func(args ...string) string { t.Helper(); return mustRun(t, append(args, d.flags...)...) }
		run("job", "submit", writeJob(t, 1), "--wait", "--timeout", "1m")
		if out := run("worker", "list"); !strings.Contains(out, "  "+mode+"  ") {
			t.Errorf("workers with --ring-encryption %s:\n%s", mode, out)
		}
		if out := run("worker", "list", "--json"); !strings.Contains(out, `"ring_encryption": "`+mode+`"`) {
			t.Errorf("workers with --ring-encryption %s:\n%s", mode, out)
		}
	}
}

// TestNightlyJobSucceedsInTheEnd submits a job as a scheduler does: by key, without a store of its
// own, with a time limit, and again after a failure.
func TestNightlyJobSucceedsInTheEnd(t *testing.T) {
	stores := t.TempDir()
	d := startCoordinator(t, "--stores", stores)
	file := writeJob(t, 4)
	run := func(args ...string) (stdout, stderr string, code int) {
		t.Helper()
		stdout, stderr, err := runProgram(t, append(args, d.flags...)...)
		return stdout, stderr, exitCode(err)
	}
	id := strings.TrimSpace(mustRun(t, append([]string{"job", "submit", file, "--key", "monday"}, d.flags...)...))
	// There is no worker yet.
	control := func(verb, state string) {
		t.Helper()
		var j struct{ ID, State string }
		out, stderr, _ := run("job", verb, "monday", "--json")
		if err := json.Unmarshal([]byte(out), &j); err != nil || j.ID != id || j.State != state {
			t.Fatalf("job %s: %v, %s%s; want the state %s", verb, err, out, stderr, state)
		}
	}
	control("pause", "paused")
	control("resume", "queued")
	mustRun(t, append([]string{"job", "cancel", "monday"}, d.flags...)...)
	control("retry", "queued")
	out, stderr, code := run("job", "watch", "monday", "--json", "--timeout", "200ms", "--cancel-on-exit")
	if first, _, _ := strings.Cut(out, "\n"); code != 4 || !json.Valid([]byte(first)) || !strings.Contains(first, `"id":"`+id+`"`) || !strings.Contains(stderr, "is cancelled") {
		t.Fatalf("exit code %d, %s%s", code, out, stderr)
	}
	var list []struct{ ID, Key, State string }
	out, _, _ = run("job", "list", "--state", "cancelled,failed", "--name", "promise", "--limit", "1", "--json")
	if err := json.Unmarshal([]byte(out), &list); err != nil || len(list) != 1 || list[0].ID != id || list[0].Key != "monday" {
		t.Errorf("cancelled jobs: %s, %v", out, err)
	}
	if out, _, _ = run("job", "list", "--state", "running"); strings.Contains(out, id) || !strings.Contains(out, "AGE") {
		t.Errorf("running jobs:\n%s", out)
	}
	d.startWorker("w0", "cpu")
	if out, stderr, code = run("job", "submit", file, "--key", "monday", "--retry", "--wait"); code != 0 || strings.TrimSpace(out) != id {
		t.Fatalf("retry: exit code %d, %s%s", code, out, stderr)
	}
	if out, _, code = run("job", "retry", "monday"); code != 0 || !strings.HasPrefix(out, id+" succeeded") {
		t.Errorf("retry of a job that has succeeded: exit code %d, %s", code, out)
	}
	if out, stderr, code = run("job", "logs", "monday"); code != 0 || !strings.Contains(out, id) {
		t.Errorf("logs by key: exit code %d, %s%s", code, out, stderr)
	}
	if _, stderr, code = run("job", "logs", "tuesday"); code == 0 || !strings.Contains(stderr, "tuesday") {
		t.Errorf("logs of an unknown key: exit code %d, %s", code, stderr)
	}
	if _, stderr, code = run("job", "set", "monday", "how.priority=5"); code == 0 || !strings.Contains(stderr, "it is succeeded") {
		t.Errorf("change of a job that has succeeded: exit code %d, %s", code, stderr)
	}
	store := filepath.Join(stores, id)
	again := []string{"job", "submit", file, "--resume", store}
	if _, stderr, code = run(slices.Concat(again, []string{"--set", "what.optimizer.lr=0.01"})...); code != 3 || !strings.Contains(stderr, "--fork") || !strings.Contains(stderr, "more steps") {
		t.Errorf("another learning rate: exit code %d, %s", code, stderr)
	}
	if _, stderr, code = run(again...); code != 0 || !strings.Contains(stderr, "nothing is left to train") {
		t.Errorf("resumed at the end: exit code %d, %s", code, stderr)
	}
}
