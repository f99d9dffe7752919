package sandbox

import (
	"encoding/gob"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A process that leaves its group and whose parent ends belongs to init, and nothing tells that a
// job has started it. So each command is the child of a supervisor, a copy of this executable that
// adopts such processes: see PR_SET_CHILD_SUBREAPER(2const). The supervisor kills them all when the
// command ends, or when the process that has started the command ends. It needs no privileges, and
// is outside of the command's Landlock domain.
//
// Some containers have no subreapers. There the command leads a session, and the supervisor kills
// the members of that session too. Only a process that leaves it and loses its parent escapes.

// supervisorName is the supervisor's argument 0. Argument 1 is the descriptor of a socket to the
// parent. The descriptors below it are for the command.
const supervisorName = "ringleader-supervisor"

// started is the supervisor's answer to an order.
type started struct {
	Pid          int
	LeadsSession bool
	Failed       *failure
}

// supervise runs a command, and returns how it has ended when none of its processes is left.
func supervise(socket int) syscall.WaitStatus {
	const notStarted = 127 << 8
	syscall.CloseOnExec(socket)
	parent := os.NewFile(uintptr(socket), "parent")
	var o order
	if gob.NewDecoder(parent).Decode(&o) != nil {
		return notStarted
	}
	// A service manager signals all processes of a worker. The supervisor must be the last to end.
	for _, s := range []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP} {
		if !signal.Ignored(s) { // the command inherits that
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
	answer := o.startChild(socket)
	_ = gob.NewEncoder(parent).Encode(answer) // the parent may be dead
	if answer.Failed != nil {
		return notStarted
	}
	ending, empty, status := make(chan struct{}, 2), make(chan struct{}), make(chan syscall.WaitStatus, 1)
	go func() {
		_, _ = io.Copy(io.Discard, parent) // until the parent closes the socket
		ending <- struct{}{}
	}()
	go func() {
		defer close(empty)
		reapChildren(func(pid int, s syscall.WaitStatus) {
			if pid == answer.Pid && len(status) == 0 {
				status <- s
				ending <- struct{}{}
			}
		})
	}()
	<-ending
	killDescendants(empty)
	if answer.LeadsSession {
		killSession(answer.Pid)
	}
	if len(status) == 0 {
		return syscall.WaitStatus(syscall.SIGKILL)
	}
	return <-status
}

// startChild starts the command in a process group of its own, with the descriptors below socket.
func (o *order) startChild(socket int) started {
	attributes := &syscall.ProcAttr{Dir: o.Dir, Env: o.Env, Sys: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}}
	attributes.Sys.Credential = o.User
	o.sharePipes()
	for fd := range socket {
		attributes.Files = append(attributes.Files, uintptr(fd))
	}
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		attributes.Sys.Setpgid, attributes.Sys.Setsid = false, true // a session begins with a group
	}
	pid, err := syscall.ForkExec(o.Path, o.Args, attributes)
	if err != nil {
		return started{Failed: newFailure("fork/exec", o.Path, err)}
	}
	for fd := syscall.Stderr + 1; fd < socket; fd++ {
		_ = syscall.Close(fd) // so that the other end notices when the command closes it
	}
	return started{Pid: pid, LeadsSession: attributes.Sys.Setsid}
}

func newFailure(op, path string, err error) *failure {
	errno, _ := errors.AsType[syscall.Errno](err)
	return &failure{op, path, errno}
}

func (f *failure) asError() error { return &fs.PathError{Op: f.Op, Path: f.Path, Err: f.Errno} }

// reapChildren collects children as they end, and returns after the last.
func reapChildren(ended func(pid int, status syscall.WaitStatus)) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WALL, nil)
		if err == nil {
			ended(pid, status)
		} else if err != syscall.EINTR {
			return
		}
	}
}

// killLimit bounds the wait for processes that cannot end, for example in a call to a lost disk.
const killLimit = 10 * time.Second

// killDescendants kills the processes below this one until empty is closed. It repeats that,
// because they may start others meanwhile.
func killDescendants(empty <-chan struct{}) {
	self, limit := readProcess(os.Getpid()), time.After(killLimit)
	for pause := time.Duration(0); ; pause = min(2*pause+time.Millisecond, 100*time.Millisecond) {
		select {
		case <-empty:
			return
		case <-limit:
			return
		case <-time.After(pause):
		}
		for _, p := range self.listDescendants() {
			p.signal(syscall.SIGKILL)
		}
	}
}

// killSession kills the processes of a session. Linux gives its number to no new process while it
// has a member.
func killSession(id int) {
	for limit := time.Now().Add(killLimit); time.Now().Before(limit); time.Sleep(time.Millisecond) {
		members := slices.DeleteFunc(listProcesses(), func(p process) bool { return p.session != id || p.isZombie })
		if len(members) == 0 {
			return
		}
		for _, p := range members {
			p.signal(syscall.SIGKILL)
		}
	}
}

// endAs ends this process with the exit code or by the signal of a status.
func endAs(status syscall.WaitStatus) {
	if status.Signaled() {
		// The default action takes the place of Go's handler, which would print a trace. Only the
		// command may leave a core file.
		const setSize = 8
		var action [4]uint64
		_ = unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
		_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(status.Signal()), uintptr(unsafe.Pointer(&action)), 0, setSize, 0, 0)
		_ = unix.Tgkill(os.Getpid(), unix.Gettid(), status.Signal())
		syscall.Exit(128 + int(status.Signal())) // the signal is blocked
	}
	syscall.Exit(status.ExitStatus())
}
