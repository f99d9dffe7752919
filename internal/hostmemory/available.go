package hostmemory

import (
	"io/fs"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Available returns the number of bytes that Linux can still give to this process: the
// available memory of the machine or, if that is less, of the process's container. ok is false on
// other systems.
func Available() (bytes int, ok bool) { return readAvailable(os.DirFS("/")) }

// readAvailable implements Available for the file system of a machine, or of a test.
func readAvailable(root fs.FS) (bytes int, ok bool) {
	_, rest, found := strings.Cut(readText(root, "proc/meminfo"), "MemAvailable:")
	kib, err := strconv.Atoi(firstWord(rest))
	if !found || err != nil {
		return 0, false
	}
	bytes = kib << 10
	for _, h := range findHierarchies(root) {
		bytes = min(bytes, h.readAvailable(root))
	}
	return bytes, true
}

// hierarchy is the process's place in a cgroup hierarchy that controls memory. Each group between
// top and leaf may have its own limit.
type hierarchy struct {
	*cgroupFiles
	top, leaf string // directories; top is the mount point
}

// cgroupFiles has the names of one version of cgroups.
type cgroupFiles struct {
	limits []string // files; the lowest limit applies
	usage  string   // file
	// entries of memory.stat: memory that the kernel frees before it kills a process
	reclaimable []string
}

var (
	cgroup1 = &cgroupFiles{
		limits:      []string{"memory.limit_in_bytes"},
		usage:       "memory.usage_in_bytes",
		reclaimable: []string{"total_inactive_file", "total_active_file"},
	}
	cgroup2 = &cgroupFiles{
		limits:      []string{"memory.max", "memory.high"},
		usage:       "memory.current",
		reclaimable: []string{"inactive_file", "active_file", "slab_reclaimable"},
	}
)

// findHierarchies returns the hierarchies that may limit this process's memory. A machine may mount
// both versions of cgroups.
func findHierarchies(root fs.FS) (found []hierarchy) {
	groups := readText(root, "proc/self/cgroup")
	for line := range strings.Lines(readText(root, "proc/self/mountinfo")) {
		// ID PARENT DEVICE ROOT MOUNT-POINT OPTIONS... - TYPE SOURCE SUPER-OPTIONS
		mount, filesystem, _ := strings.Cut(line, " - ")
		m, f := strings.Fields(mount), strings.Fields(filesystem)
		if len(m) < 5 || len(f) < 3 {
			continue
		}
		top := strings.TrimPrefix(m[4], "/")
		switch {
		case f[0] == "cgroup2":
			found = append(found, hierarchy{cgroup2, top, path.Join(top, groupBelow(groups, "", m[3]))})
		case f[0] == "cgroup" && slices.Contains(strings.Split(f[2], ","), "memory"):
			found = append(found, hierarchy{cgroup1, top, path.Join(top, groupBelow(groups, "memory", m[3]))})
		}
	}
	return found
}

// groupBelow returns the path of the process's group below the root of a mount. groups is the text
// of /proc/self/cgroup, with lines ID:CONTROLLERS:PATH. Version 2 has no controllers. In a
// container without a cgroup namespace, PATH begins with the root of the mount.
func groupBelow(groups, controller, mountRoot string) string {
	for line := range strings.Lines(groups) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) < 3 || !slices.Contains(strings.Split(parts[1], ","), controller) {
			continue
		}
		if below, ok := strings.CutPrefix(parts[2]+"/", strings.TrimSuffix(mountRoot, "/")+"/"); ok {
			return below
		}
	}
	return ""
}

// readAvailable returns the memory that the strictest group from leaf to top leaves to the process.
func (h hierarchy) readAvailable(root fs.FS) int {
	available := math.MaxInt
	for dir := h.leaf; ; dir = path.Dir(dir) {
		available = min(available, h.readGroup(root, dir))
		if len(dir) <= max(len(h.top), len(".")) {
			return available
		}
	}
}

// readGroup returns the memory that one group leaves to its processes: its limit minus its usage,
// without the page cache.
func (c *cgroupFiles) readGroup(root fs.FS, dir string) int {
	limit := math.MaxInt
	for _, file := range c.limits {
		// "max" is no number and means that there is no limit.
		if n, err := strconv.Atoi(firstWord(readText(root, path.Join(dir, file)))); err == nil {
			limit = min(limit, n)
		}
	}
	usage, _ := strconv.Atoi(firstWord(readText(root, path.Join(dir, c.usage))))
	for line := range strings.Lines(readText(root, path.Join(dir, "memory.stat"))) {
		if name, value, _ := strings.Cut(line, " "); slices.Contains(c.reclaimable, name) {
			n, _ := strconv.Atoi(strings.TrimSpace(value))
			usage -= n
		}
	}
	return max(0, limit-max(0, usage))
}

// readText returns the content of a file, or nothing if the file cannot be read.
func readText(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, name)
	return string(text)
}

func firstWord(s string) string {
	word, _, _ := strings.Cut(strings.TrimSpace(s), " ")
	return word
}
