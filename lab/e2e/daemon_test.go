package e2e

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// daemons are a coordinator and workers that start one by one, as on several machines. Each has its
// own device and environment.
type daemons struct {
	*testing.T
	dir   string
	flags []string // with which others find the coordinator
}

// startCoordinator starts a coordinator on a free port, with additional flags.
func startCoordinator(t *testing.T, flags ...string) *daemons {
	t.Helper()
	address := findFreeAddress(t)
	d := &daemons{T: t, dir: t.TempDir(), flags: []string{"--coordinators", address, "--token-file", writeToken(t)}}
	d.startDaemon(nil, append([]string{"coordinator", "--data-dir", filepath.Join(d.dir, "coordinator"), "--bind", address, "--peers", address, "--token-file", d.flags[3]}, flags...)...)
	return d
}

// startWorker starts a worker and waits until the worker is attached to the coordinator.
func (d *daemons) startWorker(name, device string, environment ...string) *daemon {
	d.Helper()
	args := append([]string{"worker", "--id", name, "--device", device, "--dir", filepath.Join(d.dir, name)}, d.flags...)
	return d.awaitAttachment(d.startDaemon(environment, args...))
}

func (d *daemons) awaitAttachment(w *daemon) *daemon {
	d.Helper()
	select {
	case <-w.attached:
	case <-w.done:
		d.Fatalf("%v ended:\n%s", w.cmd.Args[1:4], w.log.Bytes())
	}
	return w
}

// trainJob submits a job and waits for its end. It returns the store of the job and the output of
// job show.
func (d *daemons) trainJob(job string, set ...string) (store, shown string) {
	d.Helper()
	store = filepath.Join(d.dir, "store")
	args := append([]string{"job", "submit", job, "--wait", "--set", "how.store=" + store}, setFlags(set, d.flags...)...)
	id := strings.TrimSpace(mustRun(d.T, args...))
	return store, mustRun(d.T, append([]string{"job", "show", id}, d.flags...)...)
}

// daemon is a process that ends with the test at the latest.
type daemon struct {
	t              *testing.T
	cmd            *exec.Cmd
	attached, done chan struct{}
	log            bytes.Buffer // standard error; complete when done is closed
}

func (d *daemons) startDaemon(environment []string, args ...string) *daemon {
	d.Helper()
	cmd := exec.CommandContext(d.Context(), program, args...)
	cmd.Env = slices.Concat(os.Environ(), environment)
	return d.startCommand(cmd)
}

func (d *daemons) startCommand(cmd *exec.Cmd) *daemon {
	d.Helper()
	p := &daemon{t: d.T, cmd: cmd, attached: make(chan struct{}), done: make(chan struct{})}
	stderr, err := p.cmd.StderrPipe()
	noError(d.T, err)
	noError(d.T, p.cmd.Start())
	go func() {
		defer close(p.done)
		attached := false
		for lines := bufio.NewScanner(stderr); lines.Scan(); {
			p.log.WriteString(lines.Text() + "\n")
			if !attached && strings.Contains(lines.Text(), "msg=attached") {
				attached = true
				close(p.attached)
			}
		}
		_ = p.cmd.Wait() // ProcessState has the result
	}()
	d.Cleanup(func() {
		_ = p.cmd.Process.Signal(syscall.SIGTERM) // the process may have ended
		<-p.done
		if d.Failed() {
			d.Logf("%s log:\n%s", strings.Join(cmd.Args[1:4], " "), p.log.Bytes())
		}
	})
	return p
}

// waitExit waits until the process ends by itself. It returns the last line of standard error and
// the exit code.
func (p *daemon) waitExit() (last string, code int) {
	p.t.Helper()
	select {
	case <-p.done:
	case <-time.After(limit):
		p.t.Fatalf("%v does not end", p.cmd.Args)
	}
	log := strings.TrimSpace(p.log.String())
	return log[strings.LastIndexByte(log, '\n')+1:], p.cmd.ProcessState.ExitCode()
}
