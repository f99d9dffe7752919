package sandbox

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"runtime"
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

// order tells the launcher or the supervisor what to execute. These have the environment and
// directory of their parent, so that a job cannot choose the libraries that they load.
type order struct {
	Path, Dir string
	Args, Env []string
	User      *syscall.Credential // nil: that of the parent
}

// failure says why a command could not be executed.
type failure struct {
	Op, Path string
	Errno    syscall.Errno
}

// canLaunch is set if this executable calls RunLauncher. A copy of another one would start its own
// work again.
var canLaunch atomic.Bool

// RunLauncher must be the first call of main, or of TestMain, in an executable that uses New. In a
// launcher or a supervisor it does not return.
func RunLauncher() {
	if len(os.Args) != 2 || os.Args[0] != launcherName && os.Args[0] != supervisorName {
		canLaunch.Store(true)
		return
	}
	// The launcher confines only this thread. Exec ends all others, also those of C libraries.
	runtime.LockOSThread()
	fd, _ := strconv.Atoi(os.Args[1]) // the parent has formatted it
	if os.Args[0] == supervisorName {
		endAs(supervise(fd))
	}
	parent := os.NewFile(uintptr(fd), "parent")
	var o order
	if gob.NewDecoder(parent).Decode(&o) == nil {
		_ = gob.NewEncoder(parent).Encode(o.execute(fd)) // the parent may be dead
	}
	syscall.Exit(127)
}

// execute confines this thread and executes the command. It returns only if a step fails. Exec
// closes the descriptors from socket on, among them those that the parent has inherited itself.
func (o *order) execute(socket int) *failure {
	for _, step := range []struct {
		op, path string
		do       func() error
	}{
		{"close files for", o.Path, func() error { return unix.CloseRange(uint(socket), math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC) }},
		{"change the user for", o.Path, o.switchUser},
		{"drop capabilities for", o.Path, dropCapabilities},
		{"tie to its parent", o.Path, func() error { return unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(syscall.SIGKILL), 0, 0, 0) }},
		{"confine", o.Path, func() error { return unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) }},
		{"confine", o.Path, func() error { return ll.LandlockRestrictSelf(socket+1, 0) }},
		{"chdir", o.Dir, o.enterDir},
		{"fork/exec", o.Path, func() error { return syscall.Exec(o.Path, o.Args, o.Env) }},
	} {
		if err := step.do(); err != nil {
			return newFailure(step.op, step.path, err)
		}
	}
	panic("exec has returned without an error")
}

func (o *order) switchUser() error {
	if o.User == nil {
		return nil
	}
	o.sharePipes()
	var groups []int
	for _, group := range o.User.Groups {
		groups = append(groups, int(group))
	}
	return errors.Join(syscall.Setgroups(groups), syscall.Setgid(int(o.User.Gid)), syscall.Setuid(int(o.User.Uid)))
}

// sharePipes gives the pipes among the standard streams to the command's user. To open /dev/stdout
// is to open the pipe again, which only its owner may do.
func (o *order) sharePipes() {
	for fd := syscall.Stdin; fd <= syscall.Stderr && o.User != nil; fd++ {
		var place unix.Statfs_t
		if unix.Fstatfs(fd, &place) == nil && place.Type == unix.PIPEFS_MAGIC {
			_ = unix.Fchown(fd, int(o.User.Uid), int(o.User.Gid)) // the descriptor works without it
		}
	}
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
func startConfined(cmd *exec.Cmd, who account, rules *os.File) (*Tree, error) {
	if !canLaunch.Load() {
		return nil, errors.New("confine the program: main or TestMain has not called sandbox.RunLauncher")
	}
	here, there, err := openSockets()
	if err != nil {
		return nil, err
	}
	defer here.Close()
	o, restore := replaceCommand(cmd, who, launcherName, there, rules)
	tree, err := startTree(cmd, account{}) // the launcher changes the user
	restore()
	there.Close()
	if err != nil {
		return nil, err
	}
	var failed failure
	if err = gob.NewEncoder(here).Encode(o); err == nil {
		err = gob.NewDecoder(here).Decode(&failed)
	}
	if err == io.EOF {
		return tree, nil // exec has closed the socket
	}
	_ = tree.kill() // it ends anyway
	ended := cmd.Wait()
	if err != nil {
		return nil, fmt.Errorf("start %s in the sandbox: %w (%v)", o.Path, err, ended)
	}
	return nil, failed.asError()
}
