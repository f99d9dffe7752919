package main

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// scheduleAsBatch gives the threads of this process the policy SCHED_BATCH of sched(7), which its
// programs inherit. They keep their share of the processors, but a thread that wakes up does not
// interrupt a running one. Worker, lanes and readers wake each other many times in a step.
//
// Another policy than the default stays. Errors cost only speed: a container may forbid the calls.
func scheduleAsBatch() {
	for range 2 { // the runtime may start a thread meanwhile
		threads, _ := os.ReadDir("/proc/self/task")
		for _, thread := range threads {
			id, _ := strconv.Atoi(thread.Name())
			if old, err := unix.SchedGetAttr(id, 0); err == nil && old.Policy == unix.SCHED_NORMAL {
				_ = unix.SchedSetAttr(id, &unix.SchedAttr{Policy: unix.SCHED_BATCH, Nice: old.Nice, Flags: old.Flags}, 0)
			}
		}
	}
}
