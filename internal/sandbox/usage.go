package sandbox

import (
	"os"
	"strconv"
	"strings"
	"time"
)

// tick is the unit of times in /proc, which is USER_HZ on all architectures that Go supports.
const tick = time.Second / 100

// MeasureUsage returns what this process and its helpers use: the CPU time since the
// start, and bytes of memory, in which a page that forks share counts once. The kernel walks the
// page tables, so a call takes longer with more memory.
func MeasureUsage() (cpu time.Duration, memory int64) {
	cpu, memory = measureProcesses(readProcess(os.Getpid()).listWithDescendants())
	borrowedCPU, borrowedMemory := measureBorrowed()
	return cpu + borrowedCPU, memory + borrowedMemory
}

func measureProcesses(all []process) (cpu time.Duration, memory int64) {
	for _, p := range all {
		cpu += time.Duration(p.ticks) * tick
		memory += p.readMemory()
	}
	return cpu, memory
}

// readMemory returns the proportional set size, or the resident one where that may not be read.
func (p process) readMemory() int64 {
	for _, source := range [][2]string{{"smaps_rollup", "\nPss:"}, {"status", "\nVmRSS:"}} {
		text, _ := os.ReadFile("/proc/" + strconv.Itoa(p.pid) + "/" + source[0])
		if _, rest, found := strings.Cut(string(text), source[1]); found {
			number, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			kib, _ := strconv.ParseInt(number, 10, 64)
			return kib << 10
		}
	}
	return 0 // it has ended
}
