package sandbox

import (
	"encoding/gob"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Tree is a started command with all processes that descend from it. They end with the command, and
// with this process.
type Tree struct {
	First int // the number of the command's process, which leads a group

	root       process      // the supervisor, or the command if it has none
	kill       func() error // ends all processes
	removeHome func()
	lifeline   *os.File // the socket to the supervisor; nil without one
}

// startTree starts a command below a supervisor, which then is cmd.Process. The supervisor ends
// last, with the status of the command.
func startTree(cmd *exec.Cmd, who account) (*Tree, error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a terminal's signals do not reach it
	if !canLaunch.Load() {
		return startUnsupervised(cmd, who)
	}
	here, there, err := openSockets()
	if err != nil {
		return nil, err
	}
	t := &Tree{kill: here.Close, removeHome: func() {}, lifeline: here}
	if cmd.Cancel != nil {
		cmd.Cancel = t.kill
	}
	o, restore := replaceCommand(cmd, who, supervisorName, there)
	err = cmd.Start()
	restore()
	there.Close()
	if err != nil {
		here.Close()
		return nil, err
	}
	var answer started
	if err = gob.NewEncoder(here).Encode(o); err == nil {
		err = gob.NewDecoder(here).Decode(&answer)
	}
	if err == nil && answer.Failed == nil {
		t.First, t.root = answer.Pid, readProcess(cmd.Process.Pid)
		return t, nil
	}
	here.Close()
	if ended := cmd.Wait(); err != nil {
		return nil, fmt.Errorf("start a supervisor for %s: %w (%v)", o.Path, err, ended)
	}
	return nil, answer.Failed.asError()
}

// startUnsupervised is for the executables of other modules, which cannot call RunLauncher. A
// process escapes from their trees if it leaves the command's group and loses its parent.
func startUnsupervised(cmd *exec.Cmd, who account) (*Tree, error) {
	if who.other != nil {
		cmd.SysProcAttr.Credential = who.credential()
	}
	if cmd.Cancel != nil {
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return &Tree{First: cmd.Process.Pid, root: readProcess(cmd.Process.Pid), kill: func() error { return nil }, removeHome: func() {}}, nil
}

// Release removes the command's home and temporary folder. Call it after cmd.Wait.
func (t *Tree) Release() {
	_ = t.kill() // closes the socket, unless that is done
	t.removeHome()
}

// Has tells whether a number is that of one of the tree's processes.
func (t *Tree) Has(pid int) bool {
	return slices.ContainsFunc(t.listMembers(), func(p process) bool { return p.pid == pid })
}

func (t *Tree) listMembers() []process {
	members := t.root.listDescendants()
	if t.root.pid == t.First {
		members = append(members, t.root)
	}
	return members
}

// SignalGroup sends a signal to a process and to the group that it leads. It passes over processes
// outside of the tree, so the number may come from the command.
func (t *Tree) SignalGroup(leader int, s syscall.Signal) {
	for _, p := range t.listMembers() {
		if p.pid == leader || p.group == leader {
			p.signal(s)
		}
	}
}

// process has fields of /proc/PID/stat: see proc_pid_stat(5).
type process struct {
	pid, parent, group, session int
	isZombie                    bool
	began                       string // tells it from a later process with its number; empty: gone
	ticks                       int64  // ticks counts CPU time, including that of reaped children.
}

func readProcess(pid int) process {
	content, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	// The second field, the name in brackets, may have blanks.
	text := string(content)
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(fields) < 20 {
		return process{pid: pid}
	}
	parent, _ := strconv.Atoi(fields[1])
	group, _ := strconv.Atoi(fields[2])
	session, _ := strconv.Atoi(fields[3])
	p := process{pid, parent, group, session, fields[0] == "Z", fields[19], 0}
	for _, field := range fields[11:15] {
		ticks, _ := strconv.ParseInt(field, 10, 64)
		p.ticks += ticks
	}
	return p
}

func listProcesses() (all []process) {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil {
			all = append(all, readProcess(pid))
		}
	}
	return all
}

func (p process) exists() bool { return p.began != "" && readProcess(p.pid).began == p.began }

// listDescendants returns the children of a process and the members of its group, their children,
// and so on.
func (p process) listDescendants() []process {
	children := map[int][]process{}
	for _, child := range listProcesses() {
		if child.group == p.pid && child.pid != p.pid {
			child.parent = p.pid
		}
		children[child.parent] = append(children[child.parent], child)
	}
	if !p.exists() {
		return nil
	}
	found := []process{p}
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i].pid]...)
		delete(children, found[i].pid)
	}
	return found[1:]
}

// signal sends a signal, unless the process has ended. The handle is a pidfd where the kernel has
// them, so the signal cannot reach a later process with the same number.
func (p process) signal(s syscall.Signal) {
	handle, _ := os.FindProcess(p.pid) // it does not fail on Linux
	if p.exists() {
		_ = handle.Signal(s)
	}
	_ = handle.Release()
}

// openSockets returns the two ends of a connection to a copy of this executable.
func openSockets() (here, there *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("open a socket for the sandbox: %w", err)
	}
	return os.NewFile(uintptr(fds[0]), "child"), os.NewFile(uintptr(fds[1]), "parent"), nil
}

// replaceCommand makes cmd start a copy of this executable under a name, with further files. It
// returns the order for that copy. Call restore after the start.
func replaceCommand(cmd *exec.Cmd, who account, name string, more ...*os.File) (o order, restore func()) {
	o = order{Path: cmd.Path, Dir: cmd.Dir, Args: cmd.Args, Env: cmd.Environ(), User: who.credential()}
	files := cmd.ExtraFiles
	cmd.Path, cmd.Dir, cmd.Env = "/proc/self/exe", "", nil
	cmd.Args, cmd.ExtraFiles = []string{name, strconv.Itoa(3 + len(files))}, slices.Concat(files, more)
	return o, func() { cmd.Path, cmd.Dir, cmd.Env, cmd.Args, cmd.ExtraFiles = o.Path, o.Dir, o.Env, o.Args, files }
}
