package sandbox

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"

	ll "github.com/landlock-lsm/go-landlock/landlock/syscall"
	"golang.org/x/sys/unix"
)

// A process can only confine itself, and Go runs no code between fork and exec. So a command starts
// as a copy of this executable, the launcher, which confines itself and then executes the command.
// A confined thread of the worker could start the command too, but would share its Landlock domain:
// the command could read the worker's memory through that thread.

// launcherName is the launcher's argument 0. Argument 1 is the descriptor of a socket to the
// parent. The next descriptor is the ruleset.
const launcherName = "ringleader-sandbox"

// order tells the launcher what to execute. The launcher itself has the environment and directory
// of its parent, so that a job cannot choose the libraries that it loads.
type order struct {
	Path, Dir  string
	Args, Env  []string
	SwitchUser bool
	UID, GID   int
	Pdeathsig  syscall.Signal
}

// failure is the launcher's answer if it could not execute the command.
type failure struct {
	Op, Path string
	Errno    syscall.Errno
}

// canLaunch is set if this executable calls RunLauncher. A copy of another one would start its own
// work again.
var canLaunch atomic.Bool

// RunLauncher must be the first call of main, or of TestMain, in an executable that uses New. In a
// launcher it does not return.
func RunLauncher() {
	if len(os.Args) != 2 || os.Args[0] != launcherName {
		canLaunch.Store(true)
		return
	}
	// Only this thread is confined. Exec ends all others, also those of C libraries.
	runtime.LockOSThread()
	fd, _ := strconv.Atoi(os.Args[1]) // the parent has formatted it
	parent := os.NewFile(uintptr(fd), "parent")
	var o order
	if gob.NewDecoder(parent).Decode(&o) == nil {
		_ = gob.NewEncoder(parent).Encode(o.execute(fd)) // the parent may be dead
	}
	syscall.Exit(127)
}

// execute confines this thread and executes the command. It returns only if a step fails. Exec
// closes the descriptors from socket on, among them those that the parent has inherited itself.
func (o *order) execute(socket int) failure {
	for _, step := range []struct {
		op, path string
		do       func() error
	}{
		{"close files for", o.Path, func() error { return unix.CloseRange(uint(socket), math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC) }},
		{"change the user for", o.Path, o.switchUser},
		{"drop capabilities for", o.Path, dropCapabilities},
		{"tie to its parent", o.Path, func() error { return unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(o.Pdeathsig), 0, 0, 0) }},
		{"confine", o.Path, func() error { return unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) }},
		{"confine", o.Path, func() error { return ll.LandlockRestrictSelf(socket+1, 0) }},
		{"chdir", o.Dir, o.enterDir},
		{"fork/exec", o.Path, func() error { return syscall.Exec(o.Path, o.Args, o.Env) }},
	} {
		if err := step.do(); err != nil {
			errno, _ := errors.AsType[syscall.Errno](err)
			return failure{step.op, step.path, errno}
		}
	}
	panic("exec has returned without an error")
}

func (o *order) switchUser() error {
	if !o.SwitchUser {
		return nil
	}
	return errors.Join(syscall.Setgroups(nil), syscall.Setgid(o.GID), syscall.Setuid(o.UID))
}

func (o *order) enterDir() error {
	if o.Dir == "" {
		return nil
	}
	return syscall.Chdir(o.Dir)
}

// dropCapabilities leaves root only the right to pass over the modes of files. With CAP_SYS_ADMIN
// or CAP_PERFMON it could read the environment of other processes in spite of Landlock. Because of
// PR_SET_NO_NEW_PRIVS, exec gives no capability back.
func dropCapabilities() error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return err
	}
	var kept uint32
	if os.Getuid() == 0 {
		kept = sets[0].Permitted & (1 << unix.CAP_DAC_OVERRIDE)
	}
	sets = [2]unix.CapUserData{{Effective: kept, Permitted: kept}}
	return unix.Capset(&header, &sets[0])
}

// startConfined starts a command through the launcher. Like cmd.Start it returns when the command
// has been executed.
func startConfined(cmd *exec.Cmd, who account, rules *os.File) error {
	if !canLaunch.Load() {
		return errors.New("confine the program: main or TestMain has not called sandbox.RunLauncher")
	}
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open a socket for the sandbox: %w", err)
	}
	here, there := os.NewFile(uintptr(fds[0]), "launcher"), os.NewFile(uintptr(fds[1]), "parent")
	defer here.Close()
	o := order{Path: cmd.Path, Dir: cmd.Dir, Args: cmd.Args, Env: cmd.Environ(), SwitchUser: who.other != nil, UID: who.uid, GID: who.gid}
	if cmd.SysProcAttr != nil {
		o.Pdeathsig = cmd.SysProcAttr.Pdeathsig // a change of the user clears it
	}
	files := cmd.ExtraFiles
	cmd.Path, cmd.Dir, cmd.Env = "/proc/self/exe", "", nil
	cmd.Args, cmd.ExtraFiles = []string{launcherName, strconv.Itoa(3 + len(files))}, append(slices.Clone(files), there, rules)
	err = cmd.Start()
	cmd.Path, cmd.Dir, cmd.Env, cmd.Args, cmd.ExtraFiles = o.Path, o.Dir, o.Env, o.Args, files
	there.Close()
	if err != nil {
		return err
	}
	var failed failure
	if err = gob.NewEncoder(here).Encode(o); err == nil {
		err = gob.NewDecoder(here).Decode(&failed)
	}
	if err == io.EOF {
		return nil // exec has closed the socket
	}
	_ = cmd.Process.Kill() // it ends anyway
	ended := cmd.Wait()
	if err != nil {
		return fmt.Errorf("start %s in the sandbox: %w (%v)", o.Path, err, ended)
	}
	return &fs.PathError{Op: failed.Op, Path: failed.Path, Err: failed.Errno}
}
