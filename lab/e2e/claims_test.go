package e2e

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestWorkerChecksStores: the coordinator neither knows nor can read these stores, so only the
// worker can refuse them. It writes no file into another person's store, not even its log.
func TestWorkerChecksStores(t *testing.T) {
	slowtest.Mark(t)
	d, file, dir := startCoordinator(t), writeJob(t, 1), t.TempDir()
	bob := d.newMember("bob", "", "--role", "submitter")
	w := d.startWorker("w0", "cpu")
	hers := map[string]string{claim.FileName: `{"owner": "ada", "job": "job-forgotten"}`}
	writeStore(t, dir+"/team/hers", hers)
	for _, store := range []string{"/team/hers", "/team/hers/inside", "/team"} {
		for _, submit := range []func(attempt) (string, error){bob.byEarlierClient, bob.leaveToWorker} {
			err := bob.awaitSuccess(submit(attempt{file: file, set: []string{"how.store=" + dir + store}}))
			if err == nil || !strings.Contains(err.Error(), `belongs to "ada"`) {
				t.Errorf("store %s: %v", store, err)
			}
		}
	}

	// His own store has the checkpoint of another job, which the machine that submits has not seen.
	his := attempt{file: file, set: []string{"how.store=" + dir + "/his"}}
	first, err := bob.leaveToWorker(his)
	noError(t, bob.awaitSuccess(first, err))
	spec := bob.readSpec(his)
	spec.What.Seed++
	_, err = anyStore.PinData(t.Context(), &spec)
	noError(t, err)
	text, err := job.Canonical(spec)
	noError(t, err)
	for _, unpinned := range []bool{false, true} {
		j, err := bob.Submit(t.Context(), &rpcpb.SubmitJobRequest{Spec: text, Unpinned: unpinned})
		if err = bob.awaitSuccess(j.GetId(), err); err == nil || !strings.Contains(err.Error(), "want a store for each job") {
			t.Errorf("another job in his store: %v", err)
		}
	}
	if held, err := claim.Read(t.Context(), openStore(t, dir+"/his")); held.Job != first || held.Owner != "bob" {
		t.Errorf("claim %v, %v; want job %s", held, err, first)
	}

	noError(t, w.cmd.Process.Signal(syscall.SIGTERM)) // it stores its last lines
	w.waitExit()
	files, err := openStore(t, dir+"/team").List(t.Context(), "")
	if err != nil || len(files) != 1 || !maps.Equal(readStore(t, dir+"/team/hers"), hers) {
		t.Errorf("in and around her store: %v, %v", files, err)
	}
	run, _ := runLocal(t, file)
	if _, err := os.Stat(filepath.Join(run, "store", claim.FileName)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the claim of a local run: %v", err)
	}
}

// TestJobStandsForItsOwnCheckpoint: a later job goes on in the store of the first. The first job's
// key still names its own checkpoint, and a repeated submission keeps its first source.
func TestJobStandsForItsOwnCheckpoint(t *testing.T) {
	slowtest.Mark(t)
	stores, file := t.TempDir(), writeJob(t, 4)
	d := startCoordinator(t, "--stores", stores)
	ada, store := d.newMember("ada", "", "--role", "submitter"), stores+"/run"
	d.startWorker("w0", "cpu")
	run := func(command string) string {
		return strings.TrimSpace(mustRun(t, append(strings.Fields(command), ada.flags...)...))
	}
	submit := "job submit --wait " + file + " --key "
	run(submit + "first --set how.stop_at=2 --set how.store=" + store)
	half := run("checkpoint digest first")
	expectFailure(t, exitcode.Input, "has not succeeded", append(strings.Fields(submit+"started --start-from "+store), ada.flags...)...)
	started := run(submit + "started --start-from first")
	run(submit + "second --resume first --set how.store=" + store)
	if first, second := run("checkpoint digest first"), run("checkpoint digest second"); first != half || second == half {
		t.Errorf("digests %s and %s; step 2 has %s", first, second, half)
	}
	for _, flag := range []string{"", " --open-on-worker"} {
		if again := run(submit + "started --start-from first" + flag); again != started {
			t.Errorf("the repetition of job %s is job %s", started, again)
		}
		j, err := ada.Get(t.Context(), run("job submit --wait --resume first "+file+flag))
		if err != nil || j.Generations[0].FirstStep != 2 {
			t.Errorf("resumed from the first job%s: %v, %v", flag, j, err)
		}
	}
}
