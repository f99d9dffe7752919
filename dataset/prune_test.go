package dataset_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
)

const day = 24 * time.Hour

// cacheFile writes a file of 1,000 bytes that was last used some time ago.
func cacheFile(t *testing.T, dir, name string, unused time.Duration) {
	t.Helper()
	path, used := filepath.Join(dir, name), time.Now().Add(-unused)
	if err := errors.Join(os.WriteFile(path, make([]byte, 1000), 0o644), os.Chtimes(path, used, used)); err != nil {
		t.Fatal(err)
	}
}

func cacheNames(t *testing.T, dir string) []string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func TestPruneCache(t *testing.T) {
	cache := t.TempDir()
	open := mustOpen(t, dataset.Dir(write(t, synth.Options{})), cache)
	inUse := cacheNames(t, cache)
	if len(inUse) != 4 || !strings.HasPrefix(inUse[0], open.Meta().Digest[:32]) {
		t.Fatalf("the cache holds %q, want items, vectors, popularity and sequences", inUse)
	}
	cacheFile(t, cache, "a.flat", 9*day)
	cacheFile(t, cache, "b.flat", 3*day)
	cacheFile(t, cache, "c.flat", 2*day)
	cacheFile(t, cache, ".build-old", 2*time.Hour)
	cacheFile(t, cache, ".build-new", 0)
	cacheFile(t, cache, ".build-slow", 2*time.Hour) // a process writes the file
	slow, err := os.Open(filepath.Join(cache, ".build-slow"))
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()
	if err := unix.Flock(int(slow.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	cacheFile(t, cache, "notes.txt", 99*day)
	var size int64
	for _, name := range inUse {
		info, err := os.Stat(filepath.Join(cache, name))
		if err != nil {
			t.Fatal(err)
		}
		size += info.Size()
	}
	for _, step := range []struct {
		limit dataset.CacheLimit
		want  []string
	}{
		{dataset.CacheLimit{}, []string{"a.flat", "b.flat", "c.flat"}},
		{dataset.CacheLimit{Age: 7 * day}, []string{"b.flat", "c.flat"}},
		{dataset.CacheLimit{Bytes: size + 1500}, []string{"c.flat"}},
		{dataset.CacheLimit{Bytes: 1}, nil},
	} {
		if err := dataset.PruneCache(cache, step.limit, time.Now()); err != nil {
			t.Fatal(err)
		}
		want := slices.Sorted(slices.Values(slices.Concat([]string{".build-new", ".build-slow", "notes.txt"}, inUse, step.want)))
		if have := cacheNames(t, cache); !slices.Equal(have, want) {
			t.Errorf("%+v leaves %q, want %q", step.limit, have, want)
		}
	}
	if err := dataset.PruneCache(filepath.Join(cache, "missing"), dataset.CacheLimit{}, time.Now()); err != nil {
		t.Errorf("a missing cache: %v", err)
	}
}

// TestFullDisk opens a data set although an unused one fills the disk.
func TestFullDisk(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("mounting a small file system needs root")
	}
	cache := t.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=256k", "none", cache).CombinedOutput(); err != nil {
		t.Skipf("no small file system can be mounted here: %v: %s", err, out)
	}
	defer func() {
		if out, err := exec.Command("umount", cache).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	}()
	if err := os.WriteFile(filepath.Join(cache, "old.flat"), make([]byte, 250<<10), 0o644); err != nil {
		t.Fatal(err)
	}
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(write(t, synth.Options{})), cache)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
	if left := cacheNames(t, cache); len(left) != 4 {
		t.Errorf("the cache holds %q, want only the new data set", left)
	}
}
