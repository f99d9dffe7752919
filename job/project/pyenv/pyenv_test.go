package pyenv

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/job"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func makeFS(namesAndTexts ...string) fstest.MapFS {
	files := fstest.MapFS{}
	for pair := range slices.Chunk(namesAndTexts, 2) {
		files[pair[0]] = &fstest.MapFile{Data: []byte(pair[1])}
	}
	return files
}

// startCache returns an empty cache, and an index with version 1 of the package "rate".
func startCache(t *testing.T) (Cache, *pythontest.Index) {
	t.Helper()
	slowtest.Mark(t)
	index := pythontest.StartIndex(t)
	index.Publish("rate", "1", "rate.py", "print(1)")
	return Cache{Dir: t.TempDir(), Environment: os.Environ(), Heartbeat: new(atomic.Uint64), Log: slog.New(slog.DiscardHandler)}, index
}

// writeFiles writes files into a folder, and returns the folder.
func writeFiles(t *testing.T, dir string, namesAndTexts ...string) string {
	t.Helper()
	for pair := range slices.Chunk(namesAndTexts, 2) {
		path := filepath.Join(dir, pair[0])
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(pair[1]), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func ask(t *testing.T, dir, environment string) Request {
	return Request{Program: job.Program{Project: dir, File: dir + "/train.py", Environment: environment}, Python: pythontest.NumPy(t)}
}

// resolve returns a request as a worker gets it after the first one has opened the job.
func resolve(t *testing.T, c Cache, r Request) Request {
	t.Helper()
	c.Dir = t.TempDir()
	e, err := c.Open(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	e.Close()
	r.Program.Packages = e.Packages
	return r
}

// findVersion opens an environment, and returns its version of the package "rate", and its notes.
func findVersion(t *testing.T, c Cache, r Request) string {
	e, err := c.Open(t.Context(), r)
	if err != nil {
		return err.Error()
	}
	defer e.Close()
	cmd := exec.Command(e.Python(), "-c", "import rate")
	cmd.Env = e.Activate(nil)
	out, _ := cmd.CombinedOutput()
	return strings.Join(append([]string{strings.TrimSpace(string(out))}, e.Notes...), "; ")
}

// TestVersionsStay: a release after the resolution reaches no worker, for each kind of environment.
func TestVersionsStay(t *testing.T) {
	c, index := startCache(t)
	locked, unlocked := t.TempDir(), writeFiles(t, t.TempDir(), "env/all.txt", "-r base.txt # shared\n", "env/base.txt", "rate>=1\n",
		projectFile, "[project]\nname = 'a'\nversion = '1'\ndependencies = ['rate']\n")
	index.Lock(t, locked, "rate")
	inline := ask(t, "", job.Inline)
	inline.Program.Source = "# /// script\n# dependencies = ['rate']\n# ///\n"
	requests := []Request{ask(t, locked, lockFile), ask(t, unlocked, projectFile), ask(t, unlocked, "env/all.txt"), inline}
	for i := range requests {
		requests[i] = resolve(t, c, requests[i])
	}
	index.Publish("rate", "2", "rate.py", "print(2)")
	for _, r := range requests {
		if got := findVersion(t, c, r); got != "1" {
			t.Errorf("%s: version %s, want 1", r.Program.Environment, got)
		}
	}
	if got := findVersion(t, c, ask(t, unlocked, "env/all.txt")); got != "2" {
		t.Errorf("a later job has version %s, want 2", got)
	}
}

// TestCommitStays is TestVersionsStay for a branch of a git repository, with an extra.
func TestCommitStays(t *testing.T) {
	c, index := startCache(t)
	repository := t.TempDir()
	commit := func(version string) {
		// The backend of the build copies a wheel of the index.
		index.Publish("rate", version, "rate.py", "print("+version+")")
		backend := fmt.Sprintf("import urllib.request as u\nW = 'rate-%s-py3-none-any.whl'\n"+
			"def build_wheel(to, *_, **__):\n    u.urlretrieve('%s/wheels/' + W, to + '/' + W)\n    return W\n", version, index.URL)
		project := "[project]\nname = 'rate'\nversion = '" + version + "'\noptional-dependencies = {more = []}\n" +
			"[build-system]\nrequires = []\nbuild-backend = 'backend'\nbackend-path = ['.']\n"
		cmd := exec.Command("sh", "-ec", `git init -q; printf %s "$0" >backend.py; printf %s "$1" >pyproject.toml
			git add .; git -c user.name=a -c user.email=a@example.com commit -qm a`, backend, project)
		cmd.Dir = repository
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	commit("1")
	r := resolve(t, c, ask(t, writeFiles(t, t.TempDir(), "r.txt", "rate[more] @ git+file://"+repository), "r.txt"))
	commit("2")
	if got := findVersion(t, c, r); got != "1" || !strings.HasPrefix(r.Program.Packages, "rate[more] @ ") {
		t.Errorf("%q gives the version %s, want 1", r.Program.Packages, got)
	}
}

// TestBuiltOnce: processes that share a cache wait for one build, during which the heartbeat
// advances. Later ones need no index.
func TestBuiltOnce(t *testing.T) {
	c, index := startCache(t)
	dir := t.TempDir()
	index.Lock(t, dir, "rate")
	r, before := ask(t, dir, lockFile), index.Downloads()
	index.OnDownload(func() {
		for beat, tick := c.Heartbeat.Load(), time.Tick(pollInterval); c.Heartbeat.Load() < beat+9 && t.Context().Err() == nil; {
			<-tick
		}
	})
	var all sync.WaitGroup
	for range 3 {
		all.Go(func() {
			if got := findVersion(t, c, r); got != "1" {
				t.Error(got)
			}
		})
	}
	all.Wait()
	if n := index.Downloads() - before; n != 1 {
		t.Errorf("%d downloads, want 1", n)
	}
	index.Close()
	if got := findVersion(t, c, r); got != "1" {
		t.Errorf("without the index: %s", got)
	}
}

func listFolders(t *testing.T, dir string) []string {
	t.Helper()
	found, err := filepath.Glob(dir + "/*/" + venvName)
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestFailedBuilds(t *testing.T) {
	c, index := startCache(t)
	dir := t.TempDir()
	index.Lock(t, dir, "rate")
	locked := ask(t, dir, lockFile)
	wantError := func(what string, err error, part string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), part) || strings.Contains(err.Error(), "\n") || len(listFolders(t, c.Dir)) > 0 {
			t.Errorf("%s: %v, and the cache has %q; want one line with %q, and nothing", what, err, listFolders(t, c.Dir), part)
		}
	}
	_, err := c.Open(t.Context(), ask(t, writeFiles(t, dir, "r.txt", "rate==7"), "r.txt"))
	wantError("a version that does not exist", err, "rate==7")

	ctx, cancel := context.WithCancelCause(t.Context())
	index.OnDownload(func() { cancel(errors.New("job cancelled")) })
	_, err = c.Open(ctx, locked)
	wantError("a cancelled job", err, "job cancelled")

	index.Publish("rate", "1", "rate.py", "print('replaced')")
	_, err = c.Open(t.Context(), locked)
	wantError("another wheel than that of the lock file", err, "Hash mismatch")

	index.Close()
	_, err = c.Open(t.Context(), locked)
	wantError("no network", err, "Connection refused")

	t.Setenv("PATH", t.TempDir())
	_, err = c.Open(t.Context(), locked)
	wantError("no uv", err, "no uv on its PATH")
}

// TestPruning: old packages are removed, and the oldest ones of a full cache, unless a program
// still uses them.
func TestPruning(t *testing.T) {
	c, _ := startCache(t)
	open := func(requirements string) *Environment {
		e, err := c.Open(t.Context(), ask(t, writeFiles(t, t.TempDir(), "r.txt", requirements), "r.txt"))
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	older, newer := open("rate"), open("rate>0")
	prune := func(e *Environment, age time.Duration, want ...*Environment) {
		t.Helper()
		if err := os.Chtimes(e.shared+".done", time.Time{}, time.Now().Add(-age)); err != nil {
			t.Fatal(err)
		}
		c.pruneCache(c.Dir)
		got := listFolders(t, c.Dir)
		if len(got) != len(want) || len(want) == 1 && filepath.Dir(got[0]) != want[0].shared {
			t.Fatalf("after %v with %d bytes the cache has %q, want %d", age, c.Size, got, len(want))
		}
	}
	c.Size = 1
	prune(older, 2*keepFor, older, newer)
	older.Close()
	newer.Close()
	c.Size = measureFolder(older.shared) + measureFolder(newer.shared)
	prune(older, keepFor/2, older, newer)
	c.Size--
	prune(older, keepFor/2, newer)
	prune(newer, 2*keepFor)
}

// TestInlineMetadata: any lines come back from a block, with any text around it.
func TestInlineMetadata(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	draw := func(from ...string) (lines []string) {
		for range random.IntN(5) {
			lines = append(lines, from[random.IntN(len(from))])
		}
		return lines
	}
	for range 1000 {
		block := draw("", "a = 1", "  'b',", "///", "# c", "[tool.uv]")
		lines := append(draw("#!/bin/python", "x = 1", "# ///", ""), "# /// script")
		for _, line := range block {
			lines = append(lines, strings.TrimSuffix("# "+line, " "))
		}
		unfinished := strings.Join(lines, "\n")
		lines = slices.Concat(lines, []string{"# ///"}, draw("# more", "#"), []string{"x = 2"}, draw("# ///", "y = 3"))
		got, err := readMetadata(strings.Join(lines, []string{"\n", "\r\n"}[random.IntN(2)]))
		if want := strings.Join(block, "\n") + "\n"; err != nil || got != want {
			t.Fatalf("%q gives %q, %v", lines, got, err)
		}
		if _, err := readMetadata(unfinished); err == nil && !slices.Contains(block, "///") {
			t.Fatalf("%q has metadata", unfinished)
		}
	}
}
