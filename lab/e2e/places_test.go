package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// The tests of this file run the program in places that have stopped other systems: supervisors,
// containers, several machines.

// jobStatus is a part of the output of job show --json.
type jobStatus struct {
	State       string `json:"state"`
	Step        int64  `json:"step"`
	Generations []struct {
		Number    uint64 `json:"number"`
		FirstStep int64  `json:"first_step"`
	} `json:"generations"`
}

// awaitJob polls a job until ok accepts its status.
func (d *daemons) awaitJob(id, condition string, ok func(jobStatus) bool) (s jobStatus) {
	d.Helper()
	noError(d.T, local.Poll(d.Context(), limit, "job "+id+" "+condition, func(context.Context) (bool, error) {
		out := mustRun(d.T, append([]string{"job", "show", id, "--json"}, d.flags...)...)
		s = jobStatus{}
		err := json.Unmarshal([]byte(out), &s)
		return err == nil && ok(s), err
	}))
	return s
}

// TestPreemptedGang: Slurm and Kubernetes tell all workers of a gang to leave, one after the other.
// The gang has a fixed size, so it ends with the first worker. The last one stores the state.
func TestPreemptedGang(t *testing.T) {
	d := startCoordinator(t)
	workers := []*daemon{d.startWorker("w0", "cpu"), d.startWorker("w1", "cpu")}
	id := strings.TrimSpace(mustRun(t, append([]string{"job", "submit", writeJob(t, 1_000_000), "--set", "how.store=" + filepath.Join(d.dir, "store"),
		"--set", "how.workers.min=2", "--set", "how.workers.max=2", "--set", "how.checkpoint.every=1000000"}, d.flags...)...))
	before := d.awaitJob(id, "at step 20", func(s jobStatus) bool { return s.Step >= 20 })
	for _, w := range workers {
		noError(t, w.cmd.Process.Signal(syscall.SIGTERM))
		if _, code := w.waitExit(); code != 0 {
			t.Errorf("exit code %d after SIGTERM", code)
		}
	}
	d.startWorker("w2", "cpu")
	d.startWorker("w3", "cpu")
	last := func(s jobStatus) int64 { return s.Generations[len(s.Generations)-1].FirstStep }
	after := d.awaitJob(id, "trained again", func(s jobStatus) bool { return s.State == "running" && s.Step > last(s) })
	if last(after) < before.Step {
		t.Errorf("resumed at step %d, the gang was at step %d when it was told to leave", last(after), before.Step)
	}
	mustRun(t, append([]string{"job", "cancel", id}, d.flags...)...)
}

// TestUnreadLog: nothing reads the standard error of the coordinator, as after a log driver has
// failed. The coordinator answers when the pipe is full, and also after the reader is gone.
func TestUnreadLog(t *testing.T) {
	slowtest.Mark(t)
	r, w, err := os.Pipe()
	noError(t, err)
	defer r.Close()
	size, err := unix.FcntlInt(w.Fd(), unix.F_SETPIPE_SZ, 4096)
	noError(t, err)
	address, token, dir := findFreeAddress(t), writeToken(t), t.TempDir()
	cmd := exec.CommandContext(t.Context(), program, "coordinator", "--data-dir", filepath.Join(dir, "c"), "--bind", address, "--token-file", token)
	cmd.Stderr = w
	noError(t, cmd.Start())
	noError(t, w.Close())
	defer func() {
		noError(t, cmd.Process.Signal(syscall.SIGTERM))
		if err := cmd.Wait(); err != nil {
			t.Errorf("after SIGTERM: %v", err)
		}
	}()
	job := writeJob(t, 10)
	submit := func(from, to int) {
		for i := range to - from { // each submission is a line of the log
			mustRun(t, "job", "submit", job, "--key", fmt.Sprint(from+i), "--set", "how.store="+dir+"/{id}", "--coordinators", address, "--token-file", token)
		}
	}
	submit(0, size/100)
	waiting, err := unix.IoctlGetInt(int(r.Fd()), unix.TIOCINQ)
	noError(t, err)
	if waiting < size/2 {
		t.Errorf("%d bytes are in the pipe: it was never full", waiting)
	}
	noError(t, r.Close())
	submit(size/100, size/100+3)
}

// TestHangup: the terminal of a run is closed. The run stores its state, as after SIGTERM. Under
// nohup it goes on.
func TestHangup(t *testing.T) {
	if signal.Ignored(syscall.SIGHUP) {
		t.Skip("this process ignores SIGHUP, as under nohup, and its children inherit that")
	}
	store := filepath.Join(t.TempDir(), "store")
	run := startLocal(t, writeJob(t, 1_000_000), "--workers", "2", "--set", "how.store="+store, "--set", "how.checkpoint.every=1000000")
	run.nextLine("loss")
	noError(t, run.cmd.Process.Signal(syscall.SIGHUP))
	if code := run.waitExit(); code != 130 {
		t.Errorf("exit code %d after SIGHUP, want 130", code)
	}
	mustRun(t, "checkpoint", "verify", store)

	dir := filepath.Join(t.TempDir(), "run")
	cmd := exec.CommandContext(t.Context(), "nohup", program, "local", "--job", writeJob(t, 200), "--dir", dir)
	stderr, err := cmd.StderrPipe()
	noError(t, err)
	noError(t, cmd.Start())
	first := make([]byte, 1) // the program runs, and its signals are set
	_, err = io.ReadFull(stderr, first)
	noError(t, err)
	noError(t, cmd.Process.Signal(syscall.SIGHUP))
	log, err := io.ReadAll(stderr)
	noError(t, err)
	if err := cmd.Wait(); err != nil {
		t.Errorf("under nohup: %v\n%s", err, log)
	}
}

// TestListWithBlanks: a list of coordinators has blanks, as people write lists. The first
// coordinator is dead.
func TestListWithBlanks(t *testing.T) {
	c := startCluster(t, false, 0)
	c.submitJob("k", waitingJob(t, 1))
	noError(t, c.Coordinators[0].Kill())
	t.Setenv("RINGLEADER_COORDINATORS", strings.Join(c.Addresses, ", "))
	if out := mustRun(t, "job", "list", "--token-file", filepath.Join(filepath.Dir(c.DataDir("x")), "token")); !strings.Contains(out, "waiting") {
		t.Errorf("job list: %q", out)
	}
}

// TestWorkerOfLargerCluster: the coordinator has an address of the network, so workers of other
// machines may join. A worker without --bind must not advertise a loopback address.
func TestWorkerOfLargerCluster(t *testing.T) {
	addresses, err := net.InterfaceAddrs()
	noError(t, err)
	i := slices.IndexFunc(addresses, func(a net.Addr) bool { n, ok := a.(*net.IPNet); return ok && n.IP.IsGlobalUnicast() })
	if i < 0 {
		t.Skip("this machine has only loopback addresses")
	}
	_, port, err := net.SplitHostPort(findFreeAddress(t))
	noError(t, err)
	host := addresses[i].(*net.IPNet).IP.String()
	address := net.JoinHostPort(host, port)
	d := &daemons{T: t, dir: t.TempDir(), flags: []string{"--coordinators", address, "--token-file", writeToken(t)}}
	d.startDaemon(nil, "coordinator", "--data-dir", filepath.Join(d.dir, "coordinator"), "--bind", address, "--token-file", d.flags[3])
	d.startWorker("w0", "cpu")
	if out := mustRun(t, append([]string{"worker", "list"}, d.flags...)...); !strings.Contains(out, host+":") {
		t.Errorf("the worker does not advertise %s:\n%s", host, out)
	}
}

// TestReadOnlyRoot: a container has a read-only root and one writable volume, the working
// directory.
func TestReadOnlyRoot(t *testing.T) {
	volume := mountSmallDisk(t, "64m")
	data := filepath.Join(filepath.Dir(writeJob(t, 10)), "data")
	script := `mount --bind / / && mount -o remount,ro,bind / && cd "$1" && unset TMPDIR && exec "$0" data check "$2"`
	out, err := exec.CommandContext(t.Context(), "unshare", "-m", "sh", "-c", script, program, volume, data).CombinedOutput()
	if err != nil {
		t.Errorf("data check: %v\n%s", err, out)
	}
	left, err := os.ReadDir(volume)
	if err != nil || len(left) > 0 {
		t.Errorf("left in the volume: %v, %v", left, err)
	}
}
