package e2e

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// localProcess is a ringleader local that runs while the test changes its environment.
type localProcess struct {
	t      *testing.T
	cmd    *exec.Cmd
	dir    string // of the run
	lines  *bufio.Scanner
	log    bytes.Buffer // standard error so far
	stdout bytes.Buffer
}

// startLocal starts ringleader local in a new directory.
func startLocal(t *testing.T, job string, args ...string) *localProcess {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	l := &localProcess{t: t, dir: filepath.Join(t.TempDir(), "run")}
	l.cmd = exec.CommandContext(ctx, program, append([]string{"local", "--job", job, "--dir", l.dir}, args...)...)
	l.cmd.Stdout = &l.stdout
	stderr, err := l.cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	l.lines = bufio.NewScanner(stderr)
	if err := l.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		if l.cmd.ProcessState == nil {
			_ = l.cmd.Wait() // the test has failed already
		}
		if t.Failed() {
			t.Logf("ringleader local log:\n%s", l.log.Bytes())
		}
	})
	return l
}

// stepGate holds the workers of a job with the program halting in one step. A test that acts after
// a line of the log needs it, because a short job could otherwise end before the test has acted.
type stepGate struct {
	t        *testing.T
	listener *net.TCPListener
}

// newStepGate returns a gate for the runs that the test starts from now on.
func newStepGate(t *testing.T, step int) stepGate {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	noError(t, err)
	t.Cleanup(func() { listener.Close() })
	t.Setenv("CI_HALT", fmt.Sprintf("gradient %d:%d", step, listener.Addr().(*net.TCPAddr).Port))
	return stepGate{t, listener}
}

// openAfter waits until a worker has reached the gate, calls act, and then lets all workers pass.
func (g stepGate) openAfter(act func()) {
	g.t.Helper()
	noError(g.t, g.listener.SetDeadline(time.Now().Add(limit)))
	conn, err := g.listener.Accept()
	noError(g.t, err)
	noError(g.t, g.listener.SetDeadline(time.Time{}))
	act()
	go func() {
		for ; err == nil; conn, err = g.listener.Accept() {
			conn.Close()
		}
	}()
}

// nextLine returns the next line of standard error that contains all parts.
func (l *localProcess) nextLine(parts ...string) string {
	l.t.Helper()
	for l.lines.Scan() {
		line := l.lines.Text()
		l.log.WriteString(line + "\n")
		if containsAll(line, parts) {
			return line
		}
	}
	l.t.Fatalf("ringleader ended without a line that has %q", parts)
	return ""
}

func containsAll(s string, parts []string) bool {
	for _, p := range parts {
		if !strings.Contains(s, p) {
			return false
		}
	}
	return true
}

// waitExit waits for the end of the process and returns the exit code.
func (l *localProcess) waitExit() int {
	l.t.Helper()
	for l.lines.Scan() {
		l.log.WriteString(l.lines.Text() + "\n")
	}
	var exit *exec.ExitError
	if err := l.cmd.Wait(); err != nil && !errors.As(err, &exit) {
		l.t.Fatal(err)
	}
	return l.cmd.ProcessState.ExitCode()
}

// interruptRun sends SIGINT. The run must end with exit code 130 and leave no process.
func (l *localProcess) interruptRun() {
	l.t.Helper()
	if err := l.cmd.Process.Signal(syscall.SIGINT); err != nil {
		l.t.Fatal(err)
	}
	if code := l.waitExit(); code != 130 {
		l.t.Errorf("exit code %d after Ctrl-C, want 130", code)
	}
	awaitNoProcess(l.t, l.dir)
	for _, log := range []string{"worker-0.log", "worker-1.log"} {
		// A worker that was killed does not write this line.
		if text := readFile(l.t, filepath.Join(l.dir, "logs", log)); !strings.Contains(text, `msg="left generation`) {
			l.t.Errorf("%s does not tell that the worker left its gang:\n%s", log, text)
		}
	}
}
