package pyproc

import (
	"os"
	"strconv"
	"strings"
	"syscall"
)

// activity tells a process that computes from one that hangs.
type activity struct {
	own, group string // processor times at the last look
}

// isBusy reports whether a process has used a processor since the last call, or waits for one. The
// other members of its process group count too: torch.compile waits for a compiler.
func (a *activity) isBusy(pid int) bool {
	before, own := *a, readStatus(strconv.Itoa(pid))
	if a.own = own.times; a.own != before.own || own.runnable {
		return true
	}
	entries, _ := os.ReadDir("/proc") // without the list, only the process itself counts
	a.group = ""
	runnable := false
	for _, entry := range entries {
		// A system call is far cheaper than reading the status of each process.
		other, err := strconv.Atoi(entry.Name())
		if err != nil || other == pid {
			continue
		}
		if group, err := syscall.Getpgid(other); err == nil && group == pid {
			s := readStatus(entry.Name())
			a.group, runnable = a.group+s.times+"\n", runnable || s.runnable
		}
	}
	return a.group != before.group || runnable
}

// status has fields of /proc/PID/stat: see proc_pid_stat(5).
type status struct {
	runnable bool
	times    string // utime, stime, and the same of ended children
}

// readStatus returns the zero value if there is no such process.
func readStatus(pid string) status {
	content, _ := os.ReadFile("/proc/" + pid + "/stat")
	// The second field, the name in brackets, may have blanks.
	text := string(content)
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(fields) < 15 {
		return status{}
	}
	return status{fields[0] == "R", strings.Join(fields[11:15], " ")}
}
