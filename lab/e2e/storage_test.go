package e2e

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestStoreFull: a file system is full during a run, and has room again after the last step. The
// files of incomplete checkpoints are removed, since they would keep the file system full.
func TestStoreFull(t *testing.T) {
	slowtest.Mark(t)
	store := mountSmallDisk(t, "16m")
	job := writeJob(t, 120)
	_, want := runLocal(t, job, "--workers", "1")
	// Only one checkpoint fits. The disk is filled first, since the run could outpace the test.
	filler := fillDisk(t, store, sizeOfFolder(t, want.Checkpoint)*3/2)
	run := startLocal(t, job, "--workers", "2", "--set", "how.store="+store)
	run.nextLine("checkpoint at step ", " committed: ")
	run.nextLine("checkpoint at step ", " skipped: worker worker-", "store full")
	run.nextLine("final checkpoint at step 120", "tries again", "store full")
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	run.nextLine("checkpoint at step 120 committed")
	if code := run.waitExit(); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	// wantWholeCheckpoints checks that a store contains complete checkpoints and no other files.
	wantWholeCheckpoints(t, store)
	if have := strings.TrimSpace(mustRun(t, "checkpoint", "digest", store)); have != want.StateDigest {
		t.Errorf("state digest %s, want %s", have, want.StateDigest)
	}
}

// mountSmallDisk mounts a file system in memory.
func mountSmallDisk(t *testing.T, size string) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting a small file system needs root")
	}
	dir := t.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size="+size, "none", dir).CombinedOutput(); err != nil {
		t.Skipf("no small file system can be mounted here: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", "--lazy", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	return dir
}

// fillDisk writes a file that leaves room bytes free, and returns its path.
func fillDisk(t *testing.T, dir string, room int64) string {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "filler"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for err == nil {
		_, err = f.Write(make([]byte, 1<<12))
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("fill %s: %v", dir, err)
	}
	info, err := f.Stat()
	if err == nil {
		err = f.Truncate(info.Size() - room)
	}
	if err != nil {
		t.Fatal(err)
	}
	return f.Name()
}

// wantWholeCheckpoints checks that a store holds whole checkpoints, and else only curves, logs and
// the lists of its files.
func wantWholeCheckpoints(t *testing.T, store string) {
	t.Helper()
	err := filepath.WalkDir(store, func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil || path == store:
			return err
		case strings.HasPrefix(e.Name(), atomicfile.TempPrefix):
			t.Errorf("%s is left behind", path)
		case e.IsDir() && (e.Name() == "metrics" || e.Name() == "logs" || e.Name() == written.Dir):
			return fs.SkipDir
		case e.IsDir():
			mustRun(t, "checkpoint", "verify", path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestStoreReplaced: a file replaces the directory of the store until the run is interrupted. Then
// the directory is back, and the run resumes.
func TestStoreReplaced(t *testing.T) {
	slowtest.Mark(t)
	store := filepath.Join(t.TempDir(), "store")
	job := writeProgram(t, halting, "steps: 11", "checkpoint: {every: 4}")
	gate := newStepGate(t, 6)
	run := startLocal(t, job, "--workers", "2", "--set", "how.store="+store)
	run.nextLine("checkpoint at step 4 committed: ")
	gate.openAfter(func() { replaceWithFile(t, store) })
	run.nextLine("the last step is done; storing the final checkpoint")
	run.nextLine("final checkpoint at step 11", "tries again", "not a directory")
	run.interruptRun()
	if _, stderr, err := runProgram(t, "local", "--job", job, "--dir", filepath.Join(t.TempDir(), "run"), "--set", "how.store="+store); exitCode(err) != 3 || !containsAll(stderr, []string{"how.store " + store, "not a directory"}) {
		t.Errorf("a run with a store that is no directory: %v, %q", err, stderr)
	}
	if err := os.Rename(store+".away", store); err == nil {
		t.Fatal("the file in the store's place is gone")
	}
	if err := errors.Join(os.Remove(store), os.Rename(store+".away", store)); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "checkpoint", "verify", store)
	_, resumed := runLocal(t, job, "--workers", "3", "--set", "how.store="+store, "--resume", store)
	_, want := runLocal(t, job, "--workers", "1")
	if resumed.StateDigest != want.StateDigest {
		t.Errorf("resumed: state digest %s, want %s", resumed.StateDigest, want.StateDigest)
	}
}

// replaceWithFile renames the directory of a running job's store to store.away, and puts an empty
// file in its place.
func replaceWithFile(t *testing.T, store string) {
	t.Helper()
	noError(t, os.Rename(store, store+".away"))
	// The run may create the directory again before the file is written.
	for err := os.WriteFile(store, nil, 0o644); err != nil; err = os.WriteFile(store, nil, 0o644) {
		if !errors.Is(err, syscall.EISDIR) {
			t.Fatal(err)
		}
		noError(t, os.RemoveAll(store))
	}
}

// TestRewound: a run resumes at an old checkpoint of a store, and reaches states that a run with
// another "how" has already stored there.
func TestRewound(t *testing.T) {
	store := filepath.Join(t.TempDir(), "store")
	job := writeJob(t, 60)
	_, first := runLocal(t, job, "--workers", "2", "--set", "how.store="+store)
	_, again := runLocal(t, job, "--workers", "3", "--set", "how.store="+store, "--resume", oldestCheckpoint(t, store))
	if again.StateDigest != first.StateDigest {
		t.Errorf("state digest %s, then %s", first.StateDigest, again.StateDigest)
	}
	wantWholeCheckpoints(t, store)
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
