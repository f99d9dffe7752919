package chaos

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/cluster/local"
)

// handles counts the open files of this process by name, its sockets and pipes by kind, and its
// goroutines.
type handles map[string]int

func countHandles() (handles, error) {
	h := handles{"goroutine": runtime.NumGoroutine()}
	links, err := filepath.Glob("/proc/self/fd/*")
	for _, l := range links {
		if to, err := os.Readlink(l); err == nil { // the descriptor that Glob used is closed by now
			if !filepath.IsAbs(to) {
				to, _, _ = strings.Cut(to, ":") // socket:[1234]
			}
			h[to]++
		}
	}
	return h, err
}

// subtractHandles describes the handles that are not in before.
func (h handles) subtractHandles(before handles) (more []string) {
	for _, name := range slices.Sorted(maps.Keys(h)) {
		if n := h[name] - before[name]; n > 0 {
			more = append(more, fmt.Sprintf("%d more: %s", n, name))
		}
	}
	return more
}

// findLeaks describes what a run has left behind: files of its processes, processes, used ports,
// and handles of this process.
func findLeaks(ctx context.Context, dir string, addresses []string, before handles) (leaks []string) {
	if _, err := os.Stat(filepath.Join(dir, "cluster")); err == nil {
		leaks = append(leaks, "data of the processes was not removed")
	}
	for _, p := range findProcesses(dir) {
		leaks = append(leaks, "a process still runs: "+p)
	}
	for _, address := range addresses {
		l, err := net.Listen("tcp", address)
		if err != nil {
			leaks = append(leaks, "a port is still used: "+err.Error())
			continue
		}
		_ = l.Close()
	}
	var more []string
	err := local.Poll(ctx, local.StopLimit, "handles of the run are closed", func(context.Context) (bool, error) {
		now, err := countHandles()
		more = now.subtractHandles(before)
		return len(more) == 0, err
	})
	if err != nil {
		leaks = append(append(leaks, more...), err.Error())
	}
	return leaks
}

// findProcesses returns the command lines of other processes that contain dir.
func findProcesses(dir string) (found []string) {
	lines, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return []string{err.Error()}
	}
	self := fmt.Sprintf("/proc/%d/cmdline", os.Getpid())
	for _, path := range lines {
		line, err := os.ReadFile(path)
		if err == nil && path != self && bytes.Contains(line, []byte(dir)) {
			found = append(found, string(bytes.ReplaceAll(line, []byte{0}, []byte{' '})))
		}
	}
	return found
}
