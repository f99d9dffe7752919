// Package pyproc starts the Python processes of a program, sends them requests, and ends those that
// hang. requests.go has all requests; core/messages.py has them for Python.
package pyproc

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/job/project"
)

// Config describes a process.
type Config struct {
	Program   string              // the user's file, for errors
	Redactor  *printable.Redactor // hides secrets in what the program says; may be nil
	Heartbeat *atomic.Uint64      // advanced while the process computes; may be nil
	// Hang is how long the process may go without using a processor in a call; 0: any time.
	Hang time.Duration
	// UsesGPU says that the process may wait for a GPU, which looks like a hang. Only timeouts end
	// its calls, and they shrink to what the same operations have taken before.
	UsesGPU bool
	Note    func(text string)     // gets the notes that come before an answer; may be nil
	Warn    func(project.Warning) // the same for warnings
	// Record gets the inputs that the program writes, before and after. It waits meanwhile.
	Record func(checkpoints.Written)
}

// Process is a Python process: the interpreter that opens a program, or a fork of it.
type Process struct {
	config  Config
	pid     int
	tree    *sandbox.Tree  // all processes of the program; signals reach no others
	wait    func() string  // collects the ended process, and says how it has ended
	signal  syscall.Signal // see Signal
	printed *output        // by all processes of the program; nil for a fork
	crashes *os.File       // Python writes there where it was when a signal ended it
	threads []string       // see RecordThreads
	// isBranch is true if the tree outlives this interpreter, and so does not end its descendants.
	isBranch bool

	mu       sync.Mutex // held during a call: the process answers one request at a time
	conn     *net.UnixConn
	incoming *bufio.Reader // of conn
	outgoing *bufio.Writer
	call     callState
	paces    paces // nil without Config.UsesGPU
}

// bufferBytes lets the small parts of a message share a system call, and so one wake-up.
const bufferBytes = 128 << 10

// newProcess prepares a process. The Python side gets there and p.crashes.
func newProcess(cfg Config) (p *Process, there *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("open a socket for the program: %w", err)
	}
	here, there := os.NewFile(uintptr(fds[0]), "program"), os.NewFile(uintptr(fds[1]), "program")
	defer here.Close()
	if p, err = attachProcess(cfg, here); err != nil {
		there.Close()
		return nil, nil, err
	}
	if p.crashes, err = MemoryFile("crashes"); err != nil {
		p.conn.Close()
		there.Close()
		return nil, nil, err
	}
	return p, there, nil
}

// attachProcess returns a process that is called through a copy of a socket.
func attachProcess(cfg Config, socket *os.File) (*Process, error) {
	conn, err := net.FileConn(socket)
	if err != nil {
		return nil, err
	}
	p := &Process{config: cfg, conn: conn.(*net.UnixConn)}
	p.incoming = bufio.NewReaderSize(watchedConn{p}, bufferBytes)
	p.outgoing = bufio.NewWriterSize(watchedConn{p}, bufferBytes)
	if cfg.UsesGPU {
		p.paces = paces{}
	}
	return p, nil
}

// Fork makes a copy of the interpreter. It takes milliseconds, unless the program has handlers for
// forks, which timeout limits.
func (p *Process) Fork(cfg Config, timeout Timeout) (*Process, error) {
	fork, there, err := newProcess(cfg)
	if err != nil {
		return nil, err
	}
	defer there.Close()
	var answer struct{ Pid int }
	err = p.Call(context.Background(), forkRequest{}, &answer, CallOptions{Timeout: timeout, Files: []*os.File{there, fork.crashes}})
	if err == nil && !p.tree.Has(answer.Pid) { // the program's code can change the answer
		err = &Failure{Text: fmt.Sprintf("%s: fork has returned %d, which is no process of the program; do not replace os.fork",
			filepath.Base(cfg.Program), answer.Pid)}
	}
	if err != nil {
		fork.closeFiles()
		return nil, err
	}
	fork.pid, fork.tree, fork.threads = answer.Pid, p.tree, p.threads
	fork.wait = func() string {
		var ended struct {
			How    string
			Signal syscall.Signal
		}
		if err := p.Call(context.Background(), waitRequest{fork.pid}, &ended, CallOptions{}); err != nil {
			return "the process that had opened the program has ended"
		}
		fork.signal = ended.Signal
		return ended.How
	}
	return fork, nil
}

// RecordThreads takes the names of the threads that the program has started in the interpreter.
// Later forks lack them, and name them if they hang.
func (p *Process) RecordThreads(names []string) { p.threads = names }

// Kill sends a signal to the process and its group. Processes that have left the group end with the
// interpreter.
func (p *Process) Kill(s syscall.Signal) {
	if p.isBranch && s == syscall.SIGKILL {
		p.tree.KillBranch(p.pid)
	}
	p.tree.SignalGroup(p.pid, s)
}

// End ends the process. The end of the interpreter also ends its forks.
func (p *Process) End() { p.collect() }

// Signal returns the signal that has ended a fork, after End or EndAfter; 0: none, or unknown.
func (p *Process) Signal() syscall.Signal { return p.signal }

// EndAfter is End after a call that has got no answer. It returns a Failure that says where the
// program was, and why the call has failed or how the process has ended.
func (p *Process) EndAfter(err error) *Failure {
	c, how := p.collect()
	if !errors.Is(err, errEnded) {
		how = err.Error()
	}
	isIdle := errors.Is(err, ErrIdle)
	if isIdle && len(p.threads) > 0 {
		how += fmt.Sprintf("; a lane is a fork and lacks the program's threads (%s): start them in data[i]",
			printable.Escape(strings.Join(p.threads[:min(len(p.threads), 4)], ", ")))
	}
	place := cmp.Or(p.config.Redactor.Hide(c.place), filepath.Base(p.config.Program))
	return &Failure{Text: place + ": " + how, Local: true, Away: isIdle && c.reading}
}

// collect kills the process and waits for it. It returns where the program was if the process had
// crashed, and how the process has ended.
func (p *Process) collect() (_ crash, how string) {
	defer p.closeFiles()
	p.Kill(syscall.SIGKILL)
	how = p.wait()
	return findCrash(p.crashes, p.config.Program), how
}

func (p *Process) closeFiles() {
	_ = p.conn.Close()
	_ = p.crashes.Close()
}

// MemoryFile returns an empty file in memory, which a process can map.
func MemoryFile(name string) (*os.File, error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("allocate shared memory: %w", err)
	}
	return os.NewFile(uintptr(fd), name), nil
}
