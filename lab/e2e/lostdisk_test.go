package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// haltAt returns the variable that makes the program halting wait in a step until the test ends.
func haltAt(t *testing.T, step int) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	t.Cleanup(func() { listener.Close() })
	return fmt.Sprintf("gradient %d:%d", step, listener.Addr().(*net.TCPAddr).Port)
}

// killTree ends a process and all below it, so that none of them can react to the end of another.
func killTree(pid int) {
	tree := listProcessTree(pid)
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
		for _, pid := range tree {
			_ = syscall.Kill(pid, signal) // it may have ended with its parent
		}
	}
}

// TestKilledWithLostDisks: a run with its store on MinIO is killed three times, and each attempt
// has an empty directory. The same command starts at the stored step, and ends with the undisturbed
// result.
func TestKilledWithLostDisks(t *testing.T) {
	slowtest.Mark(t)
	startBucket(t)
	file := writeProgram(t, halting, "steps: 18", "checkpoint: {every: 4, keep: 2}")
	_, _ = runLocal(t, file, "--set=how.store=s3://bucket/base", "--stop-at=2")
	for name, c := range sample.Map(t, 1, map[string]struct {
		first int
		flags []string
	}{
		"job":        {0, nil},
		"fork":       {2, []string{"--resume=s3://bucket/base", "--fork", "--set=what.optimizer.lr=0.5"}},
		"start-from": {0, []string{"--start-from=s3://bucket/base/step-last"}},
	}) {
		t.Run(name, func(t *testing.T) {
			_, want := runLocal(t, file, c.flags...)
			args, stored := append(c.flags, "--lanes=1", "--set=how.store=s3://bucket/"+name), c.first
			for _, next := range []int{4, 8, 12} {
				t.Setenv("CI_HALT", haltAt(t, next+2))
				run := startLocal(t, file, args...)
				if line := run.nextLine("started at step"); !strings.Contains(line, fmt.Sprintf("started at step %d ", stored)) {
					t.Errorf("%s; want step %d", line, stored)
				}
				run.nextLine(fmt.Sprintf("checkpoint at step %d committed", next))
				killTree(run.cmd.Process.Pid)
				run.waitExit()
				stored = next
			}
			t.Setenv("CI_HALT", "")
			_, got := runLocal(t, file, args...)
			if got.StateDigest != want.StateDigest || got.FinalLoss != want.FinalLoss || got.Generations[0].FirstStep != 12 {
				t.Errorf("%+v; want a start at step 12, and the result of %+v", got, want)
			}
		})
	}
}

// TestNewClusterContinues: each way of submitting continues each kind of origin on a new cluster,
// after the source has trained further, and after it is gone.
func TestNewClusterContinues(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file, stores := writeJob(t, 6), t.TempDir()
	base, _ := runLocal(t, file, "--stop-at=1")
	origins := map[string]attempt{
		"none": {}, "resume": {resume: base}, "fork": {resume: base, fork: true, set: []string{"what.optimizer.lr=0.5"}},
		"start": {set: []string{"what.start.from=" + base}}, "own": {},
	}
	want := map[string]string{}
	for name, a := range origins {
		_, r := runLocal(t, file, setFlags(a.set, "--resume="+a.resume, fmt.Sprint("--fork=", a.fork))...)
		want[name] = r.StateDigest
	}
	for round, warning := range []string{"", "now stands for", "is gone"} {
		site := findFreeAddress(t)
		d := startCoordinator(t, "--http", site)
		d.startWorker("w", "cpu")
		m := d.newMember("ada", site, "--role", "submitter")
		for name, origin := range origins {
			for way, submit := range map[string]func(attempt) (string, error){
				"command": func(a attempt) (string, error) { return m.byCommand(a) }, "HTTP": m.byHTTP,
			} {
				a, store := origin, filepath.Join(stores, name+way)
				a.file, a.key = file, name+way
				a.set = append([]string{"how.store=" + store, fmt.Sprint("how.stop_at=", 2*round+2)}, a.set...)
				if name == "own" {
					a.resume = store
				}
				id, err := submit(a)
				if err := m.awaitSuccess(id, err); err != nil {
					t.Fatalf("%s, round %d: %v", a.key, round, err)
				}
				j := d.showJob(id)
				if first := j.Generations[0].FirstStep; round > 0 && first != int64(2*round) {
					t.Errorf("%s starts at step %d; want %d", a.key, first, 2*round)
				}
				said := fmt.Sprint(j.Events)
				if way == "command" {
					again, stderr, err := runProgram(t, slices.Concat([]string{"job", "submit", file, "--key", a.key, "--resume", a.resume,
						fmt.Sprint("--fork=", a.fork)}, setFlags(a.set), m.flags)...)
					if said = stderr; err != nil || strings.TrimSpace(again) != id {
						t.Errorf("%s, round %d, repeated under its key: %v: %s%s", a.key, round, err, again, stderr)
					}
				}
				if name != "none" && name != "own" && !strings.Contains(said, warning) {
					t.Errorf("%s: want a warning with %q: %s", a.key, warning, said)
				}
				if round == 2 && digestOf(t, store) != want[name] {
					t.Errorf("%s ends with %s; want %s", a.key, digestOf(t, store), want[name])
				}
			}
		}
		if round == 0 {
			mustRun(t, "local", file, "--dir", base)
		} else {
			noError(t, os.RemoveAll(base))
		}
	}
}

// TestSilentStoreIsNotEmpty: while the store is away, local fails and a submitted job waits.
func TestSilentStoreIsNotEmpty(t *testing.T) {
	slowtest.Mark(t)
	server, file := startBucket(t), writeJob(t, 4)
	const store = "--set=how.store=s3://bucket/run"
	runLocal(t, file, store, "--stop-at=2")
	server.Kill()
	expectFailure(t, exitcode.Unreachable, "look for earlier checkpoints", "local", file, "--dir", t.TempDir(), store, impatient)
	d := startCoordinator(t)
	d.startWorker("first", "cpu")
	m := d.newMember("ada", "", "--role", "admin")
	id, err := m.byCommand(attempt{file: file}, store, impatient)
	noError(t, err)
	waits := errors.New("the job waits")
	if err := m.Watch(t.Context(), id, func(j *rpcpb.JobInfo) error {
		if len(j.Generations) > 0 {
			return errors.New("the job has started")
		} else if strings.Contains(fmt.Sprint(j.Events), "look for earlier checkpoints") {
			return waits
		}
		return nil
	}); !errors.Is(err, waits) {
		t.Fatalf("%v; want a job that waits", err)
	}
	server.Restart()
	noError(t, m.awaitSuccess(id, nil))
	if first := d.showJob(id).Generations[0].FirstStep; first != 2 {
		t.Errorf("the job starts at step %d; want 2", first)
	}
}

// TestTwoAttemptsAtOnce: a pod that is presumed dead still runs when its successor starts.
func TestTwoAttemptsAtOnce(t *testing.T) {
	slowtest.Mark(t)
	file, store := writeProgram(t, halting, "steps: 11", "checkpoint: {every: 4}"), t.TempDir()
	_, want := runLocal(t, file)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	defer listener.Close()
	t.Setenv("CI_HALT", fmt.Sprint("gradient 6:", listener.Addr().(*net.TCPAddr).Port))
	first := startLocal(t, file, "--set=how.store="+store)
	first.nextLine("checkpoint at step 4 committed")
	t.Setenv("CI_HALT", "")
	wantStart(t, 4, "continues", file, "--set=how.store="+store)
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			conn.Close()
		}
	}()
	if code := first.waitExit(); code != 0 {
		t.Errorf("the first attempt ends with exit code %d", code)
	}
	if got := digestOf(t, store); got != want.StateDigest {
		t.Errorf("state digest %s; want %s", got, want.StateDigest)
	}
}

// TestStoreThatDeniesListing: the job cannot find its earlier attempt, so it warns and trains.
func TestStoreThatDeniesListing(t *testing.T) {
	slowtest.Mark(t)
	startBucket(t)
	const store = "--set=how.store=s3://bucket/run"
	file, server := writeJob(t, 4), strings.TrimPrefix(os.Getenv("AWS_ENDPOINT_URL"), "http://")
	runLocal(t, file, store, "--stop-at=2")
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", server }}
	policy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("list-type") {
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(policy.Close)
	t.Setenv("AWS_ENDPOINT_URL", policy.URL)
	d := startCoordinator(t)
	d.startWorker("w", "cpu")
	_, said, err := runProgram(t, append([]string{"job", "submit", file, store, "--wait"}, d.flags...)...)
	if err != nil || !containsAll(said, []string{"may not be searched", "started at step 0"}) {
		t.Errorf("%v; want a warning and a start at step 0:\n%s", err, said)
	}
}

// TestSourceOfAnEarlierCluster: an HTTP request names its source by a key that only the first
// cluster knows.
func TestSourceOfAnEarlierCluster(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file, stores := writeJob(t, 6), t.TempDir()
	for round := range 2 {
		site := findFreeAddress(t)
		d := startCoordinator(t, "--http", site, "--stores", t.TempDir())
		d.startWorker("w", "cpu")
		m := d.newMember("ada", site, "--role", "submitter")
		if round == 0 {
			noError(t, m.awaitSuccess(m.byCommand(attempt{file: file, key: "base", set: []string{"how.stop_at=1"}})))
		}
		for _, field := range []string{"resume", "what.start.from"} {
			submit := func(source, store string) (string, error) {
				a := attempt{file: file, set: []string{"how.store=" + filepath.Join(stores, store), fmt.Sprint("how.stop_at=", 3*round+3)}}
				spec := m.readSpec(a)
				if a.fork = field == "resume"; a.fork {
					a.resume = source
				} else {
					spec.What.Start.From = source
				}
				return m.postSpec(spec, a)
			}
			for _, store := range []string{field, "empty"} {
				if _, err := submit("typo", store); !strings.Contains(fmt.Sprint(err), field+` "typo": want the id or key`) {
					t.Errorf("a mistyped %s with the store %s: %v", field, store, err)
				}
			}
			id, err := submit("base", field)
			noError(t, m.awaitSuccess(id, err))
			if j := d.showJob(id); round == 1 && (j.Generations[0].FirstStep != 3 || !strings.Contains(fmt.Sprint(j.Events), "base is gone")) {
				t.Errorf("%s: want a start at step 3 and a warning: %v", field, j.Events)
			}
		}
	}
}
