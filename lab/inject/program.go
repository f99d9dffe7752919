package inject

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/program"
)

// killUpdate kills the process that holds the state of this worker's program, if there is one.
func killUpdate() {
	for _, pid := range sandbox.ListHelpers() {
		name, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/comm") // it may have ended
		if strings.TrimSpace(string(name)) == program.KeeperName {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}

// flipModel flips a low bit among the first floats of the memory in which a program with its own
// optimizer publishes its model, or among those in its middle. n chooses the bit.
func flipModel(n uint64, inMiddle bool) {
	files, _ := filepath.Glob("/proc/self/fd/*") // the pattern is valid
	for _, path := range files {
		if target, _ := os.Readlink(path); !strings.HasPrefix(target, "/memfd:model ") {
			continue
		}
		file, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			continue // the job has ended meanwhile
		}
		at, low := int64(4*(n/8%4)), make([]byte, 1)
		if info, err := file.Stat(); err == nil && inMiddle {
			at += info.Size() / 8 * 4
		}
		if _, err := file.ReadAt(low, at); err == nil {
			low[0] ^= 1 << (n % 8)
			_, _ = file.WriteAt(low, at)
		}
		file.Close()
	}
}
