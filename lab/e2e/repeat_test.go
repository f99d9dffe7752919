package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// listProcessTree returns a process and all below it.
func listProcessTree(pid int) []int {
	tree := []int{pid}
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, file := range files {
		text, _ := os.ReadFile(file) // the thread may have ended
		for word := range strings.FieldsSeq(string(text)) {
			if child, err := strconv.Atoi(word); err == nil {
				tree = append(tree, listProcessTree(child)...)
			}
		}
	}
	return tree
}

// TestSchedulerRepeatsACommand signals every process of a run, as Slurm and systemd do, and repeats
// the command. The state is in the program's processes, and no checkpoint is due.
func TestSchedulerRepeatsACommand(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file := useOwnOptimizer(t, writeProgram(t, halting, "steps: 11", "checkpoint: {every: 100}"))
	_, want := runLocal(t, file)
	run := filepath.Join(t.TempDir(), "run")
	args := []string{"local", file, "--dir", run, "--lanes=1", "--workers=2"}
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		noError(t, err)
		local := (&daemons{T: t}).startDaemon([]string{fmt.Sprint("CI_HALT=gradient 7:", listener.Addr().(*net.TCPAddr).Port)}, args...)
		go func() { <-local.done; listener.Close() }()
		conn, err := listener.Accept()
		noError(t, err)
		for _, pid := range listProcessTree(local.cmd.Process.Pid) {
			_ = syscall.Kill(pid, signal) // it may have ended with its parent
		}
		for ; err == nil; conn, err = listener.Accept() {
			conn.Close()
		}
		local.waitExit()
	}
	if steps := listSteps(t, run); len(steps) == 0 || slices.Max(steps) < 7 {
		t.Errorf("the steps %v are stored after SIGTERM; want 7 or a later one", steps)
	}
	for range 2 { // a kill may also come after the end
		stdout, stderr, err := runProgram(t, args...)
		if err != nil || !strings.Contains(stdout, want.StateDigest) || !strings.Contains(stderr, "continues from its newest checkpoint") {
			t.Errorf("%v; want a resume to the digest %s:\n%s%s", err, want.StateDigest, stderr, stdout)
		}
	}
	if _, stderr, err := runProgram(t, append(args, "--set=what.steps=12")...); err == nil || !strings.Contains(stderr, "not empty") {
		t.Errorf("another job in the directory: %v: %s", err, stderr)
	}
}

// TestRepeatedFork: the command of a fork continues it, and one with another source is refused.
func TestRepeatedFork(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	file := writeJob(t, 1)
	source, r := runLocal(t, file)
	run := filepath.Join(t.TempDir(), "run")
	noError(t, os.Mkdir(run, 0o755))
	noError(t, os.WriteFile(filepath.Join(run, ".lock"), nil, 0o644)) // killed at its very start
	args := []string{"local", file, "--dir", run, "--set=what.steps=3"}
	mustRun(t, append(args, "--fork", "--resume", source, "--stop-at=2")...)
	for _, other := range [][]string{nil, {"--fork", "--resume", r.Checkpoint}} {
		if _, stderr, err := runProgram(t, append(args, other...)...); err == nil || !strings.Contains(stderr, "not empty") {
			t.Errorf("%v: %v: %s", other, err, stderr)
		}
	}
	if _, stderr, err := runProgram(t, append(args, "--fork", "--resume", source)...); err != nil || !strings.Contains(stderr, "step-00000002") {
		t.Errorf("%v; want a resume at step 2:\n%s", err, stderr)
	}
}
