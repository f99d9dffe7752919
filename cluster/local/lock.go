package local

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

const lockFile = ".lock"

// lockDir keeps other runs out of a directory until release is called or this process ends. A run
// that resumed there would remove the files of this one's cluster.
func lockDir(dir string) (release func(), err error) {
	f, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("--dir: %w", err))
	}
	// After any other error the file system has no locks, and the run goes on without.
	if errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
		_ = f.Close() // nothing was written
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("--dir %s: another run is still using it; wait for its end, or choose another directory", dir))
	}
	return func() { _, _ = os.Remove(f.Name()), f.Close() }, nil // a file that stays does no harm
}
