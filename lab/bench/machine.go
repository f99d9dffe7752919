package bench

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// processorName returns the CPU's name, or "unknown".
func processorName() string { return cmp.Or(readField("/proc/cpuinfo", "model name"), "unknown") }

// peakMemory returns the largest resident size that the process had, in MiB. getrusage would
// include the parent process before exec.
func peakMemory() (float64, error) {
	text := readField("/proc/self/status", "VmHWM")
	kib, err := strconv.ParseFloat(strings.TrimSuffix(text, " kB"), 64)
	if err != nil {
		return 0, fmt.Errorf("read peak memory: VmHWM is %q in /proc/self/status", text)
	}
	return kib / 1024, nil
}

// peakDeviceMemory returns the largest size of a GPU's allocations, in MiB, and 0 for a CPU.
func peakDeviceMemory(dev device.Device) float64 {
	if d, ok := dev.(interface{ Peak() int }); ok {
		return float64(d.Peak()) / (1 << 20)
	}
	return 0
}

// readField returns the first value of a name in a file of "name: value" lines, or an empty text.
func readField(file, name string) string {
	text, _ := os.ReadFile(file) // a file that cannot be read has no fields
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// cpuTime returns the user and system time of the process.
func cpuTime() time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		panic(fmt.Sprintf("read CPU time: %v", err)) // only wrong arguments make getrusage fail
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
