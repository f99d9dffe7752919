package hostmemory

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// Name identifies a file in memory to the other processes of a machine.
type Name struct{ Process, Descriptor, Inode uint64 }

// NameOf returns the name of a file of this process. It is valid while the file is open.
func NameOf(file *os.File) (Name, error) {
	var stat unix.Stat_t
	err := unix.Fstat(int(file.Fd()), &stat)
	return Name{uint64(os.Getpid()), uint64(file.Fd()), stat.Ino}, err
}

// Map maps the whole file with a protection such as unix.PROT_READ.
func (n Name) Map(protection int) (Mapping, error) {
	mode := os.O_RDONLY
	if protection&unix.PROT_WRITE != 0 {
		mode = os.O_RDWR
	}
	file, size, err := n.Open(mode)
	if err != nil {
		return Mapping{}, err
	}
	defer file.Close() // the mapping remains valid
	return Map(file, size, protection)
}

// Open opens the file with a mode such as os.O_RDONLY, and also returns its size.
func (n Name) Open(mode int) (*os.File, int, error) {
	// In another PID namespace, the number is that of another process, whose files stay unopened.
	var stat unix.Stat_t
	if err := unix.Stat(descriptorPath(int(n.Process), int(n.Descriptor)), &stat); err != nil {
		return nil, 0, fmt.Errorf("find the memory of process %d: %w", n.Process, err)
	}
	if err := n.checkFile(stat); err != nil {
		return nil, 0, err
	}
	file, stat, err := OpenSealed(int(n.Process), int(n.Descriptor), mode)
	if err != nil {
		return nil, 0, err
	}
	if err := n.checkFile(stat); err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	return file, int(stat.Size), nil
}

func (n Name) checkFile(stat unix.Stat_t) error {
	if stat.Ino != n.Inode || stat.Size == 0 {
		return fmt.Errorf("file %d has %d bytes: want file %d", stat.Ino, stat.Size, n.Inode)
	}
	return nil
}

func descriptorPath(pid, fd int) string { return fmt.Sprintf("/proc/%d/fd/%d", pid, fd) }

// OpenSealed opens a file of another process, if it has the Seals.
func OpenSealed(pid, fd, mode int) (file *os.File, stat unix.Stat_t, err error) {
	// The descriptor may belong to a pipe by now, whose opening would wait.
	if file, err = os.OpenFile(descriptorPath(pid, fd), mode|unix.O_NONBLOCK, 0); err != nil {
		return nil, stat, err
	}
	if got, failed := unix.FcntlInt(file.Fd(), unix.F_GET_SEALS, 0); failed != nil || got&Seals != Seals {
		err = fmt.Errorf("seals %#x (%v), want %#x", got, failed, Seals)
	} else {
		err = unix.Fstat(int(file.Fd()), &stat)
	}
	if err != nil {
		return nil, stat, errors.Join(err, file.Close())
	}
	return file, stat, nil
}

// Retire gives another process's memory back at once: a dead process's would stay allocated
// otherwise. A goroutine may still be reading, so the addresses stay for as long as their owner.
func Retire[T any](m Mapping, owner *T) {
	_ = m.Detach() // after a failure, the cleanup gives the memory back
	runtime.AddCleanup(owner, func(m Mapping) { _ = m.Unmap() }, m)
}
