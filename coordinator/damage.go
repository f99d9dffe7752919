package coordinator

import (
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"syscall"
)

// catchDamage runs a function that reads a node's directory, and turns signs of damage into
// errPartLost. Raft and its database panic on some damaged files, and the database maps its file
// into memory, where a missing end causes a fault. Errors of the system, such as a full disk or a
// denied access, stay as they are.
func catchDamage(read func() error) (err error) {
	previous := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(previous)
	defer func() {
		cause := recover()
		// Raft panics if it cannot write its term, and keeps only the text of the system's error.
		if strings.HasPrefix(fmt.Sprint(cause), "failed to save current term") {
			err = fmt.Errorf("cannot write to its folder log; keep the directory, and check the disk and its quota (%v)", cause)
		} else if cause != nil {
			err = fmt.Errorf("a file in its folder log is empty, cut short or overwritten: %w (%v)", errPartLost, cause)
		}
	}()
	err = read()
	if err == nil || errors.Is(err, errPartLost) || errors.As(err, new(syscall.Errno)) {
		return err
	}
	return fmt.Errorf("%w; unless a later version has written these files, %w", err, errPartLost)
}
