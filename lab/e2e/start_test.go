package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// wantStart runs local, in a new directory unless args name one, and checks where the job starts
// and what the command says.
func wantStart(t *testing.T, step int64, says string, args ...string) (r report) {
	t.Helper()
	out, stderr, err := runProgram(t, append([]string{"local", "--dir", t.TempDir(), "--lanes=1", "--json=-"}, args...)...)
	if err != nil {
		t.Fatalf("%q: %v:\n%s", args, err, stderr)
	}
	noError(t, json.Unmarshal([]byte(out), &r))
	if r.Generations[0].FirstStep != step || !strings.Contains(stderr, says) {
		t.Errorf("%q: want a start at step %d, and %q:\n%s", args, step, says, stderr)
	}
	return r
}

func mustGlob(t *testing.T, pattern string) []string {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}
	return files
}

func TestStartInAUsedStore(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file, store := writeJob(t, 6), filepath.Join(t.TempDir(), "store")
	in := "--set=how.store=" + store
	expectFailure(t, exitcode.Input, "typo", "local", file, "--dir", t.TempDir(), in, "--resume", store+"-typo")
	wantStart(t, 0, "has no checkpoint yet", file, in, "--resume", store, "--stop-at=2")
	want := wantStart(t, 2, "continues", file, in)
	expectFailure(t, exitcode.Input, "changed: what.seed", "local", file, "--dir", t.TempDir(), in, "--set=what.seed=5")
	for _, name := range []string{"origin.json", "manifest.json", "model-*"} {
		noError(t, os.Truncate(mustGlob(t, store+"/step-00000006-*/"+name)[0], 20))
		if got := wantStart(t, 2, "step-00000006", file, in); got.StateDigest != want.StateDigest {
			t.Errorf("after damage to %s: state digest %s; want %s", name, got.StateDigest, want.StateDigest)
		}
	}
	wantStart(t, 2, "", file, in, "--resume", mustGlob(t, store+"/step-00000002-*")[0])
	wantStart(t, 0, "stops at step 1", file, in, "--stop-at=1")
	wantStart(t, 6, "recorded", file, in)

	// The latest run continues, and its retention spares the checkpoints of the run before.
	before := mustGlob(t, store+"/step-*/manifest.json")
	wantStart(t, 0, "--from-scratch", file, in, "--from-scratch", "--stop-at=3")
	wantStart(t, 3, "continues", file, in, "--stop-at=4", "--set=how.checkpoint.keep=1")
	for _, name := range before {
		mustGlob(t, name)
	}
	for _, name := range mustGlob(t, store+"/step-*/origin.json") { // as version 0.8 left a store
		noError(t, os.Remove(name))
	}
	wantStart(t, 0, "does not record", file, in)
}

// TestChangedSourceIsNamed: a complete run is refused if its source has changed, and keeps its
// result if the source is gone.
func TestChangedSourceIsNamed(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file, link := writeJob(t, 3), filepath.Join(t.TempDir(), "current")
	old, _ := runLocal(t, file, "--stop-at=1")
	replacement, r := runLocal(t, file, "--set=what.seed=2", "--set=what.steps=5")
	for _, flags := range [][]string{{"--start-from", link}, {"--resume", link, "--fork"}} {
		noError(t, os.Symlink(old, link))
		dir, want := runLocal(t, file, flags...)
		noError(t, errors.Join(os.Remove(link), os.Symlink(replacement, link)))
		again := append(flags, file, "--dir", dir)
		expectFailure(t, exitcode.Input, path.Base(r.Checkpoint)+", but the run", append([]string{"local"}, again...)...)
		noError(t, os.Remove(link))
		if got := wantStart(t, 3, "is gone", again...); got.StateDigest != want.StateDigest || got.FinalLoss != want.FinalLoss {
			t.Errorf("%q: %+v; want the result of %+v", flags, got, want)
		}
	}
}

func TestChangedDataIsNamed(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file, other := writeJob(t, 1), filepath.Join(t.TempDir(), "data")
	_, err := synth.Write(other, synth.Options{Users: 240, Items: 120, Seed: 4})
	noError(t, err)
	d := startCoordinator(t, "--stores", t.TempDir())
	for _, command := range [][]string{{"local", file, "--dir", t.TempDir()}, append([]string{"job", "submit", file, "--key=nightly"}, d.flags...)} {
		mustRun(t, command...)
		expectFailure(t, exitcode.Input, "changed: the content of what.data", append(command, "--set=what.data="+other)...)
	}
}

// TestClusterJobRunsLocally: a cluster's job file trains on a new volume, and ends at its time
// limit. After that and after SIGTERM, loss.csv has each stored step.
func TestClusterJobRunsLocally(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file, dir := writeJob(t, 900000), t.TempDir()
	noError(t, os.Mkdir(filepath.Join(dir, "lost+found"), 0o700))
	flags := setFlags([]string{"how.queue=ads", "how.where={rack: a7}", "how.store=" + t.TempDir() + "/{id}"}, "--dir", dir)
	run := startLocal(t, file, flags...)
	run.nextLine("ignores how.queue and how.where")
	run.nextLine("committed")
	noError(t, run.cmd.Process.Signal(syscall.SIGTERM))
	run.waitExit()
	expectFailure(t, exitcode.Failed, "the same command continues", append([]string{"local", file, "--set=how.time_limit=1s"}, flags...)...)
	stored := slices.Max(listSteps(t, dir))
	if losses, err := runs.ReadLosses(dir, ringleader.Step(stored)); err != nil || len(losses) != stored {
		t.Errorf("loss.csv has %d of %d stored steps: %v", len(losses), stored, err)
	}
}

func TestNameMeansOneCheckpoint(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file, top, shelf := writeJob(t, 4), t.TempDir(), t.TempDir()
	store, renamed, link := top+"/exp", shelf+"/model v1", shelf+"/latest"
	_, whole := runLocal(t, file)
	dir, first := runLocal(t, file, "--set=how.store="+store, "--stop-at=2")
	_, fork := runLocal(t, file, "--set=how.store="+store+"/longer", "--resume", dir, "--fork", "--set=what.steps=5")
	step := mustGlob(t, store+"/step-*")[0]
	noError(t, errors.Join(os.CopyFS(renamed, os.DirFS(step)), os.CopyFS(store+"/kept", os.DirFS(step)), os.Symlink(step, link)))
	for _, name := range []string{dir, renamed, link} {
		for _, command := range [][]string{{"checkpoint", "digest"}, {"checkpoint", "list"}, {"runs", "compare", "--json=-", store}} {
			if out := mustRun(t, append(command, name)...); !strings.Contains(out, first.StateDigest) || strings.Contains(out, fork.StateDigest) {
				t.Errorf("%s %s: want only the state %s:\n%s", command, name, first.StateDigest, out)
			}
		}
		mustRun(t, "checkpoint", "verify", name)
		wantStart(t, 0, "", file, "--start-from", name)
		if got := wantStart(t, 2, "", "--resume", name); got.StateDigest != whole.StateDigest {
			t.Errorf("--resume %s ends with %s; want %s", name, got.StateDigest, whole.StateDigest)
		}
	}
	if got := wantStart(t, 5, "no checkpoint of its own", "--resume", top); got.StateDigest != fork.StateDigest {
		t.Errorf("the folder above both runs stands for %s; want %s", got.StateDigest, fork.StateDigest)
	}
	wantStart(t, 2, "continues", file, "--set=how.store="+store, "--set=how.checkpoint.keep=1")
	mustRun(t, "checkpoint", "verify", store+"/kept")
}

// TestForkHasOneSource: a fork continues its source's weights, so it must not name other ones.
func TestForkHasOneSource(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file := writeJob(t, 4)
	base, _ := runLocal(t, file, "--stop-at=1")
	other, _ := runLocal(t, file, "--stop-at=2")
	tuned, _ := runLocal(t, file, "--start-from", base)
	fork := func(source, start string) []string {
		return []string{"local", file, "--dir", t.TempDir(), "--set=what.steps=5", "--resume", source, "--fork", "--start-from", start}
	}
	for _, source := range []string{tuned, base} {
		expectFailure(t, exitcode.Input, "did not begin with these weights", fork(source, other)...)
	}

	moved := filepath.Join(t.TempDir(), "moved")
	noError(t, os.CopyFS(moved, os.DirFS(base)))
	for _, start := range []string{base, moved, tuned} {
		if _, said, err := runProgram(t, fork(tuned, start)...); err != nil || strings.Contains(said, "the job starts from its step") {
			t.Errorf("--start-from %s: %v, want a fork without a note about those weights:\n%s", start, err, said)
		}
	}
}

const streamOfDays = `
import glob, os
import numpy as np
def dataset(config): return sorted(glob.glob(os.path.dirname(__file__) + "/day-*"))
def read(part): return (np.float32([int(digit)]) for digit in open(part).read())
def init(config): return {"w": np.zeros(1, np.float32)}
def gradient(params, batch): return -(batch @ params["w"]).sum(), {"w": -batch.sum(0)}
`

// TestStreamForkContinues: a fork keeps the parts that it has chosen. Once it has finished, a new
// directory trains again, since only a sample of a stream can be compared.
func TestStreamForkContinues(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file := writeProgram(t, streamOfDays, "epochs: 1", "checkpoint: {every: 100}")
	const stream = "--set=what.program.stream=true"
	noError(t, os.WriteFile(filepath.Dir(file)+"/day-1", bytes.Repeat([]byte("12"), 6), 0o644))
	base, source := runLocal(t, file, stream)
	noError(t, os.WriteFile(filepath.Dir(file)+"/day-2", bytes.Repeat([]byte("34567"), 9), 0o644))
	fork := []string{file, stream, "--resume", base, "--fork", "--set=how.store=" + t.TempDir()}
	wantStart(t, source.Steps, "", append(fork, fmt.Sprint("--stop-at=", source.Steps+2))...)
	noError(t, os.Rename(base, base+"-away"))
	got := wantStart(t, source.Steps+2, "is gone", fork...)
	noError(t, os.Rename(base+"-away", base))
	if want := wantStart(t, source.Steps, "only by a sample", fork...); got.StateDigest != want.StateDigest {
		t.Errorf("state digest %s; want %s", got.StateDigest, want.StateDigest)
	}
}

func TestContinuingKeepsAnEarlierResult(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file, d := writeJob(t, 12), startCoordinator(t)
	d.startWorker("w", "cpu")
	source, _ := runLocal(t, file, "--set=what.steps=1")
	submit := slices.Concat([]string{"job", "submit", file, "--wait"}, d.flags)
	for i, command := range [][]string{{"local", file, "--dir", t.TempDir()}, submit, submit} {
		top := t.TempDir()
		flags := setFlags([]string{"how.store=" + top + "/store", "how.checkpoint.every=2", "how.checkpoint.keep=2"})
		if i == 2 {
			flags = append(flags, "--resume", source, "--fork")
		}
		runLocal(t, file, append(flags, "--stop-at=3")...)
		mustRun(t, append(command, flags...)...)
		if steps := listSteps(t, top); len(steps) != 3 || steps[0] != 3 {
			t.Errorf("%s leaves the steps %v; want step 3 and the newest two", command[0], steps)
		}
	}
}

func TestRepeatingFirstStepsKeepsEarlierResults(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file, d, top := writeJob(t, 8), startCoordinator(t), t.TempDir()
	w := d.startWorker("w", "cpu")
	for _, stop := range []string{"2", "3", "0", "5"} { // the last job writes step 2 again
		flags := setFlags([]string{"how.store=" + top + "/store", "how.checkpoint.every=2", "how.checkpoint.keep=1", "how.stop_at=" + stop})
		mustRun(t, slices.Concat([]string{"job", "submit", file, "--wait"}, d.flags, flags)...)
	}
	noError(t, w.cmd.Process.Signal(os.Interrupt)) // it finishes its deletions first
	<-w.done
	if steps := listSteps(t, top); !slices.Equal(steps, []int{2, 3, 5, 8}) {
		t.Errorf("the store has the steps %v; want 2, 3, 5 and 8", steps)
	}
}

func TestNewRunsKeepEarlierResults(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file, d, top := writeJob(t, 8), startCoordinator(t), t.TempDir()
	w := d.startWorker("w", "cpu")
	other, _ := runLocal(t, file, "--stop-at", "1")
	flags := setFlags([]string{"how.store=" + top + "/store", "how.checkpoint.every=2", "how.checkpoint.keep=1"})
	for _, more := range [][]string{
		{"--set=how.stop_at=2"},
		{"--set=how.stop_at=5", "--from-scratch"}, // takes over step 2
		{"--set=how.stop_at=3"},
		{"--set=how.stop_at=7", "--resume", other},
		{"--resume", top + "/store"}, // supersedes only step 7
	} {
		mustRun(t, slices.Concat([]string{"job", "submit", file, "--wait"}, d.flags, flags, more)...)
	}
	noError(t, w.cmd.Process.Signal(os.Interrupt)) // it finishes its deletions first
	<-w.done
	if steps := listSteps(t, top); !slices.Equal(steps, []int{2, 3, 5, 8}) {
		t.Errorf("the store has the steps %v; want 2, 3, 5 and 8", steps)
	}
}

func TestStoredJobOutlivesItsSource(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file, link := writeJob(t, 1), filepath.Join(t.TempDir(), "current")
	old, _ := runLocal(t, file)
	replacement, _ := runLocal(t, file, "--set=what.seed=2")
	noError(t, os.Symlink(old, link))
	fork, dir, stores := []string{"--resume", link, "--fork", "--set=what.steps=4"}, t.TempDir(), t.TempDir()
	want := wantStart(t, 1, "", append(fork, "--dir", dir)...)
	wantStart(t, 1, "", append(fork, "--set=how.store="+stores+"/k", "--stop-at=2")...)
	noError(t, errors.Join(os.Remove(link), os.Symlink(replacement, link)))
	_, stderr, err := runProgram(t, slices.Concat([]string{"local", "--dir", dir}, fork)...)
	if err == nil || !strings.Contains(stderr, "its run is complete, and --resume "+link+" now stands for") {
		t.Errorf("a complete run from a replaced source: %v\n%s", err, stderr)
	}
	wantStart(t, 4, "", "--resume", dir, "--dir", dir)
	wantStart(t, 2, "now stands for", append(fork, "--set=how.store="+stores+"/k", "--stop-at=3")...)
	d := startCoordinator(t)
	d.startWorker("w", "cpu")
	mustRun(t, slices.Concat([]string{"job", "submit", "--wait", "--key=k", "--set=how.store=" + stores + "/{key}"}, fork, d.flags)...)
	if got := digestOf(t, stores+"/k"); got != want.StateDigest {
		t.Errorf("state digest %s; want %s", got, want.StateDigest)
	}
}
