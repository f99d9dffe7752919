package sandbox

import (
	"fmt"
	"os/exec"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// refuseSubreapers lets the kernel refuse PR_SET_CHILD_SUBREAPER to this thread and its children,
// as some containers do. The thread ends with the test's goroutine.
func refuseSubreapers(t *testing.T) {
	runtime.LockOSThread()
	const load, equals, answer = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	const number, firstArgument = 0, 16 // in struct seccomp_data
	filter := []unix.SockFilter{
		{Code: load, K: number}, {Code: equals, K: unix.SYS_PRCTL, Jf: 3},
		{Code: load, K: firstArgument}, {Code: equals, K: unix.PR_SET_CHILD_SUBREAPER, Jf: 1},
		{Code: answer, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EINVAL)}, {Code: answer, K: unix.SECCOMP_RET_ALLOW},
	}
	noError(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); errno != 0 {
		t.Fatal(errno)
	}
	if unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0) == nil {
		t.Fatal("the filter has no effect")
	}
}

// TestWithoutSubreapers: a command starts, and a helper that has lost its parent and has a group of
// its own still ends with it.
func TestWithoutSubreapers(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	refuseSubreapers(t)
	for _, s := range []*Sandbox{nil, New(Config{})} {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", `(set -m; sleep 600 & echo $!); read line; exit 7`)
		in, err := cmd.StdinPipe()
		noError(t, err)
		out, err := cmd.StdoutPipe()
		noError(t, err)
		tree, err := s.Start(cmd, Access{})
		noError(t, err)
		var pid int
		_, err = fmt.Fscan(out, &pid)
		noError(t, err)
		helper := readProcess(pid)
		noError(t, in.Close())
		_ = cmd.Wait() // the state says more
		tree.Release()
		if runs := helper.exists() && !readProcess(pid).isZombie; cmd.ProcessState.ExitCode() != 7 || runs || helper.group != pid {
			t.Errorf("%v; the helper %+v runs: %t", cmd.ProcessState, helper, runs)
			helper.signal(unix.SIGKILL)
		}
	}
}
