package local

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// StopLimit bounds how long a process may take to end after Stop has told it to, or after it has
// last reported that its upload advances.
const StopLimit = 30 * time.Second

// DrainLimit is worker.Config.DrainLimit of child processes. A worker may wait twice, so the sum is
// less than StopLimit.
const DrainLimit = 10 * time.Second

// Process is a coordinator or a worker.
type Process struct {
	Name string
	// Dismissed processes are expected to end. The end of any other process is a death.
	Dismissed bool
	// Killed is set by Cluster.Stop for a process that did not end within StopLimit.
	Killed bool

	done     chan struct{} // closed when the process has ended
	storing  chan struct{} // receives for eventStoring; capacity 1
	cmd      *exec.Cmd
	stdin    io.WriteCloser
	log      string           // path
	logStart int64            // earlier processes of the same name wrote what is before this offset
	state    *os.ProcessState // set before done is closed
}

// Message is an event of a process, or the end of the process.
type Message struct {
	Event
	From  *Process
	At    time.Time
	Ended bool
}

// startProcess starts this program with other arguments, and receives the events of the process.
// The process has the files from descriptor 3 on.
func (c *Cluster) startProcess(name string, args []string, files ...*os.File) (*Process, error) {
	program := c.config.Program
	if program == "" {
		var err error
		if program, err = os.Executable(); err != nil {
			return nil, err
		}
	}
	p := &Process{Name: name, done: make(chan struct{}), storing: make(chan struct{}, 1), log: filepath.Join(c.config.Logs, name+".log")}
	logFile, err := os.OpenFile(p.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o666)
	if err != nil {
		return nil, err
	}
	defer logFile.Close() // the process has its own descriptor
	if p.logStart, err = logFile.Seek(0, io.SeekEnd); err != nil {
		return nil, err
	}
	if c.config.Lab {
		args = append([]string{"lab"}, args...)
	}
	p.cmd = exec.Command(program, append(args, "--supervised")...)
	p.cmd.Env = append(p.cmd.Environ(), c.config.Environment...)
	p.cmd.Stderr = logFile
	p.cmd.ExtraFiles = files
	// With a process group of its own the process does not receive Ctrl-C: Stop ends the processes
	// in order.
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	go c.receiveEvents(p, stdout)
	return p, nil
}

// receiveEvents passes the events of a process to c.messages until the process ends.
func (c *Cluster) receiveEvents(p *Process, stdout io.Reader) {
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		m := Message{From: p, At: time.Now()}
		switch {
		case json.Unmarshal(lines.Bytes(), &m.Event) != nil:
		case m.Name == eventLoading:
			c.loading.Store(&m)
		case m.Name != eventStoring:
			c.sendMessage(m)
		case len(p.storing) == 0:
			p.storing <- struct{}{}
		}
	}
	_ = p.cmd.Wait() // the state and the log say why the process ended
	p.state = p.cmd.ProcessState
	close(p.done)
	c.sendMessage(Message{From: p, At: time.Now(), Ended: true})
}

func (c *Cluster) sendMessage(m Message) {
	select {
	case c.messages <- m:
	case <-c.stopped:
	}
}

// Send writes an order to the standard input of the process. A process that has ended, and the zero
// Process of a test, ignore the order.
func (p *Process) Send(order string) {
	if p.stdin != nil {
		_, _ = io.WriteString(p.stdin, order+"\n") // receiveEvents reports the end of the process
	}
}

// Drain tells the process to leave the cluster and to end, as SIGTERM does.
func (p *Process) Drain() {
	p.Dismissed = true
	p.Send(orderStop)
}

// Alive tells whether the process runs.
func (p *Process) Alive() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Signal sends a signal to the process.
func (p *Process) Signal(s syscall.Signal) error { return p.cmd.Process.Signal(s) }

// Kill sends SIGKILL and waits for the end of the process.
func (p *Process) Kill() error {
	p.Dismissed = true
	if err := p.Signal(syscall.SIGKILL); err != nil {
		return err
	}
	<-p.done
	return nil
}

// stop ends the process, with SIGKILL after StopLimit.
func (p *Process) stop() {
	if p.Alive() {
		_ = p.Signal(syscall.SIGCONT) // the process may be paused
	}
	p.Send(orderStop)
	for p.Alive() {
		select {
		case <-p.done:
		case <-p.storing:
		case <-time.After(StopLimit):
			p.Killed = true
			_ = p.Signal(syscall.SIGKILL)
			<-p.done
		}
	}
}

// errEnded says that a process has ended without being told to.
var errEnded = errors.New("ended unexpectedly")

// unexpectedEnd returns an error with the signal that has ended the process, or else with the last
// line of its log.
func (p *Process) unexpectedEnd() error {
	if p.state != nil {
		switch status := p.state.Sys().(syscall.WaitStatus); {
		case status.Signaled() && status.Signal() == syscall.SIGKILL:
			return fmt.Errorf("%s %w: signal SIGKILL (kill -9, or the kernel when memory is short)", p.Name, errEnded)
		case status.Signaled():
			return fmt.Errorf("%s %w: signal %s", p.Name, errEnded, unix.SignalName(status.Signal()))
		case status.ExitStatus() == 0:
			return fmt.Errorf("%s %w: a signal such as SIGTERM told it to stop", p.Name, errEnded)
		}
	}
	text, err := os.ReadFile(p.log)
	if err != nil {
		return fmt.Errorf("%s %w: %w", p.Name, errEnded, err)
	}
	return fmt.Errorf("%s %w: %s", p.Name, errEnded, findLastWords(string(text[min(p.logStart, int64(len(text))):])))
}

// crashLine matches the line with which Go's runtime begins the report of a crash. The runtime
// catches signals such as SIGSEGV and SIGABRT, so the exit status does not have them.
var crashLine = regexp.MustCompile(`(?m)^(SIG[A-Z]+|panic|fatal error): .*`)

// findLastWords returns the line of a log that says why its process has failed.
func findLastWords(log string) string {
	lines := strings.Split(strings.TrimSpace(log), "\n")
	return cmp.Or(crashLine.FindString(log), lines[len(lines)-1])
}

// CheckEnd returns an error if m is the end of a process that should still run.
func (m Message) CheckEnd() error {
	if m.Ended && !m.From.Dismissed {
		return m.From.unexpectedEnd()
	}
	return nil
}
