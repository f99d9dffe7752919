package sandbox

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// startHelper starts a shell whose helper has left its session and lost its parent. The shell runs
// the line that it reads.
func startHelper(ctx context.Context, t *testing.T, s *Sandbox) (cmd *exec.Cmd, tree *Tree, in io.Writer, helper process) {
	t.Helper()
	cmd = exec.CommandContext(ctx, "sh", "-c", `(setsid sh -c 'echo $$; exec sleep 600' &); read line; eval "$line"`)
	in, err := cmd.StdinPipe()
	noError(t, err)
	out, err := cmd.StdoutPipe()
	noError(t, err)
	tree, err = s.Start(cmd, Access{})
	noError(t, err)
	t.Cleanup(tree.Release)
	var pid int
	_, err = fmt.Fscan(out, &pid)
	noError(t, err)
	if !tree.Has(pid) {
		t.Fatal("the helper is not in the tree")
	}
	return cmd, tree, in, readProcess(pid)
}

func TestNoProcessOutlivesItsCommand(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	for _, s := range []*Sandbox{nil, New(Config{})} {
		for end, want := range map[string]string{
			"exit 0": "exit status 0", "exit 7": "exit status 7", "kill -TERM $$": "signal: terminated",
			"ulimit -c 0; kill -SEGV $$": "signal: segmentation fault",
			"signal":                     "signal: killed", "cancel": "signal: killed", "end of the parent": "signal: killed",
		} {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			cmd, tree, in, helper := startHelper(ctx, t, s)
			switch end {
			case "signal":
				tree.SignalGroup(tree.First, syscall.SIGKILL)
			case "cancel":
				cancel()
			case "end of the parent":
				noError(t, tree.kill()) // closes the socket, as the kernel does
			default:
				fmt.Fprintln(in, end)
			}
			_ = cmd.Wait() // the state says more
			if got := cmd.ProcessState.String(); got != want || helper.exists() {
				t.Errorf("%s: %q, and the helper exists: %t; want %q", end, got, helper.exists(), want)
				helper.signal(syscall.SIGKILL)
			}
		}
	}
}

func TestSignalsStayInTheTree(t *testing.T) {
	other := exec.Command("sleep", "600")
	other.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	noError(t, other.Start())
	cmd, tree, in, _ := startHelper(t.Context(), t, nil)
	for _, pid := range []int{other.Process.Pid, cmd.Process.Pid, os.Getpid()} {
		if tree.Has(pid) {
			t.Errorf("the tree has process %d", pid)
		}
	}
	tree.SignalGroup(other.Process.Pid, syscall.SIGKILL)
	noError(t, other.Process.Signal(syscall.SIGTERM))
	if err := other.Wait(); fmt.Sprint(err) != "signal: terminated" {
		t.Errorf("the other process has ended with %v", err)
	}
	fmt.Fprintln(in, "true")
	noError(t, cmd.Wait())
}

// TestSupervisorIsOutside: the supervisor has the worker's environment.
func TestSupervisorIsOutside(t *testing.T) {
	forUsers(t, func(t *testing.T, user string) {
		sh := startShell(t, New(Config{User: user}), makeTree(t), Access{})
		sh.can("grep -q " + supervisorName + " /proc/$PPID/cmdline")
		sh.cannot("cat /proc/$PPID/environ")
	})
}
