package hostmemory

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	mib     = 1 << 20
	meminfo = "MemTotal: 8388608 kB\nMemAvailable: 4194304 kB\nBuffers: 1 kB\n"

	// mounts of a machine with version 2, of one with version 1, and of one with both
	mounts2 = "24 1 0:22 / /proc rw - proc proc rw\n30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
	mounts1 = "33 32 0:30 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n36 32 0:33 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n"
	both    = mounts1 + "42 32 0:39 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n"
)

// TestReadAvailable reads made-up machines: the files under /sys/fs/cgroup, and those of /proc.
func TestReadAvailable(t *testing.T) {
	for _, c := range []struct {
		name           string
		mounts, groups string
		files          map[string]string
		want           int // MiB; the machine has 4096
	}{
		{"no cgroups", "", "", nil, 4096},
		{"no limit", mounts2, "0::/user.slice\n", map[string]string{
			"user.slice/memory.max": "max\n", "user.slice/memory.high": "max\n", "user.slice/memory.current": "9999999999\n",
		}, 4096},
		{"limit", mounts2, "0::/job\n", map[string]string{
			"job/memory.max": "1073741824\n", "job/memory.current": "268435456\n",
		}, 768},
		{"limit of the machine's memory", mounts2, "0::/job\n", map[string]string{
			"job/memory.max": "1099511627776\n", "job/memory.current": "0\n",
		}, 4096},
		{"page cache is free", mounts2, "0::/job\n", map[string]string{
			"job/memory.max": "1073741824\n", "job/memory.current": "1073741824\n",
			"job/memory.stat": "anon 268435456\nfile 805306368\nshmem 0\ninactive_file 536870912\nactive_file 268435456\n",
		}, 768},
		{"full", mounts2, "0::/job\n", map[string]string{
			"job/memory.max": "1073741824\n", "job/memory.current": "1073745920\n",
		}, 0},
		{"memory.high is lower", mounts2, "0::/job\n", map[string]string{
			"job/memory.max": "1073741824\n", "job/memory.high": "536870912\n", "job/memory.current": "0\n",
		}, 512},
		{"parent is stricter", mounts2, "0::/pod/container\n", map[string]string{
			"pod/container/memory.max": "2147483648\n", "pod/container/memory.current": "0\n",
			// another container of the pod uses half of the pod's memory
			"pod/memory.max": "1073741824\n", "pod/memory.current": "536870912\n",
		}, 512},
		{"container with a namespace", mounts2, "0::/\n", map[string]string{
			"memory.max": "1073741824\n", "memory.current": "0\n",
		}, 1024},
		{"container without a namespace", strings.Replace(mounts2, "0:26 /", "0:26 /docker/abc", 1), "0::/docker/abc\n", map[string]string{
			"memory.max": "1073741824\n", "memory.current": "0\n",
		}, 1024},
		{"group outside of the mount", strings.Replace(mounts2, "0:26 /", "0:26 /docker/abc", 1), "0::/docker/abcdef\n", map[string]string{
			"memory.max": "1073741824\n", "memory.current": "0\n",
		}, 1024},
		{"version 1", mounts1, "4:memory:/job/step\n1:cpu:/other\n0::/\n", map[string]string{
			"memory/memory.limit_in_bytes":          "9223372036854771712\n",
			"memory/job/memory.limit_in_bytes":      "1073741824\n",
			"memory/job/memory.usage_in_bytes":      "805306368\n",
			"memory/job/memory.stat":                "cache 536870912\ninactive_file 0\ntotal_inactive_file 268435456\ntotal_active_file 268435456\n",
			"memory/job/step/memory.limit_in_bytes": "9223372036854771712\n",
		}, 768},
		{"both versions", both, "4:memory:/job\n0::/job\n", map[string]string{
			"memory/job/memory.limit_in_bytes": "1073741824\n", "memory/job/memory.usage_in_bytes": "0\n",
			"unified/job/cgroup.procs": "1\n",
		}, 1024},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := fstest.MapFS{
				"proc/meminfo":        {Data: []byte(meminfo)},
				"proc/self/mountinfo": {Data: []byte(c.mounts)},
				"proc/self/cgroup":    {Data: []byte(c.groups)},
			}
			for name, text := range c.files {
				root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text)}
			}
			if got, ok := readAvailable(root); !ok || got != c.want*mib {
				t.Errorf("available: %.1f MiB, %v; want %d MiB", float64(got)/mib, ok, c.want)
			}
		})
	}
}

// TestReadAvailableElsewhere checks that a system without /proc/meminfo has no answer.
func TestReadAvailableElsewhere(t *testing.T) {
	if got, ok := readAvailable(fstest.MapFS{}); ok {
		t.Errorf("a system without /proc has %d bytes", got)
	}
	if _, err := os.Stat("/proc/meminfo"); err == nil {
		if got, ok := Available(); !ok || got <= 0 {
			t.Errorf("this machine has %d bytes, %v", got, ok)
		}
	}
}
