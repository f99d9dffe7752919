package pyenv

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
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

	"github.com/ringleader-dev/ringleader/internal/pythontest"
	"github.com/ringleader-dev/ringleader/internal/slowtest"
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

func resolve(t *testing.T, c Cache, files fs.FS, program job.Program) Recipe {
	t.Helper()
	r, err := ReadRecipe(files, program, pythontest.NumPy(t))
	if err == nil && !r.IsResolved() {
		r.Packages, err = c.Resolve(t.Context(), r)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// findVersion opens an environment, and returns its version of the package "rate".
func findVersion(t *testing.T, c Cache, r Recipe) string {
	e, err := c.Open(t.Context(), r)
	if err != nil {
		return err.Error()
	}
	defer e.Close()
	out, _ := exec.Command(e.Python(), "-c", "import rate").CombinedOutput()
	return strings.TrimSpace(string(out))
}

// TestVersionsStay: a release after the resolution reaches no worker, for each kind of environment.
func TestVersionsStay(t *testing.T) {
	c, index := startCache(t)
	locked := t.TempDir()
	index.Lock(t, locked, "rate")
	nested := makeFS("env/all.txt", "-r base.txt # shared\n", "env/base.txt", "rate>=1\n")
	recipes := []Recipe{
		resolve(t, c, os.DirFS(locked), job.Program{Environment: "uv.lock"}),
		resolve(t, c, os.DirFS(locked), job.Program{Environment: "pyproject.toml"}),
		resolve(t, c, nested, job.Program{Environment: "env/all.txt"}),
		resolve(t, c, nil, job.Program{Environment: job.Inline, Source: "# /// script\n# dependencies = ['rate']\n# ///\n"}),
	}
	index.Publish("rate", "2", "rate.py", "print(2)")
	for _, r := range recipes {
		if got := findVersion(t, c, r); got != "1" {
			t.Errorf("%s: version %s, want 1", r.main, got)
		}
	}
	if got := findVersion(t, c, resolve(t, c, nested, job.Program{Environment: "env/all.txt"})); got != "2" {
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
	r := resolve(t, c, makeFS("r.txt", "rate[more] @ git+file://"+repository), job.Program{Environment: "r.txt"})
	commit("2")
	if got := findVersion(t, c, r); got != "1" || !strings.HasPrefix(r.Packages, "rate[more] @ ") {
		t.Errorf("%q gives the version %s, want 1", r.Packages, got)
	}
}

// TestBuiltOnce: processes that share a cache wait for one build, during which the heartbeat
// advances. Later ones need no index.
func TestBuiltOnce(t *testing.T) {
	c, index := startCache(t)
	dir := t.TempDir()
	index.Lock(t, dir, "rate")
	r, before := resolve(t, c, os.DirFS(dir), job.Program{Environment: "uv.lock"}), index.Downloads()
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
	locked := resolve(t, c, os.DirFS(dir), job.Program{Environment: "uv.lock"})
	wantError := func(what string, err error, part string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), part) || strings.Contains(err.Error(), "\n") || len(listFolders(t, c.Dir)) > 0 {
			t.Errorf("%s: %v, and the cache has %q; want one line with %q, and nothing", what, err, listFolders(t, c.Dir), part)
		}
	}
	unknown, _ := ReadRecipe(makeFS("r.txt", "rate==7"), job.Program{Environment: "r.txt"}, index.Python)
	_, err := c.Resolve(t.Context(), unknown)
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

// TestPruning: an old environment is removed, unless a program still uses it.
func TestPruning(t *testing.T) {
	c, _ := startCache(t)
	e, err := c.Open(t.Context(), resolve(t, c, makeFS("r.txt", "rate"), job.Program{Environment: "r.txt"}))
	if err != nil {
		t.Fatal(err)
	}
	prune := func(age time.Duration, want int) {
		t.Helper()
		if err := os.Chtimes(e.Dir+".done", time.Time{}, time.Now().Add(-age)); err != nil {
			t.Fatal(err)
		}
		if pruneCache(c.Dir); len(listFolders(t, c.Dir)) != want {
			t.Fatalf("after %v the cache has %q, want %d", age, listFolders(t, c.Dir), want)
		}
	}
	prune(2*keepFor, 1)
	e.Close()
	prune(keepFor/2, 1)
	prune(2*keepFor, 0)
}

func TestListFiles(t *testing.T) {
	files := makeFS("r.txt", "-r r.txt\r\n-cpins.txt\n--requirement=d/more.in\n-r https://example.com/r.txt\n# -r no.txt\n./w/a-1-py3-none-any.whl\n",
		"pins.txt", "", "d/more.in", "-r ../pins.txt", "w/a-1-py3-none-any.whl", "", ".python-version", "3.12", "out.txt", "-r ../r.txt", "own.txt", "six\n-e .[train]\n")
	want := []string{"r.txt", "pins.txt", "d/more.in", "w/a-1-py3-none-any.whl", ".python-version"}
	if got, err := ListFiles(files, "r.txt"); err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
	for environment, part := range map[string]string{"out.txt": "../r.txt; want files within", "uv.lock": "uv.lock: file does not exist", "own.txt": `"-e .[train]"`} {
		if _, err := ListFiles(files, environment); err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("%s: %v, want %q", environment, err, part)
		}
	}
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
		got, err := convertScript(strings.Join(lines, []string{"\n", "\r\n"}[random.IntN(2)]))
		if want := "version = \"0\"\n" + strings.Join(block, "\n") + "\n"; err != nil || !strings.HasSuffix(got, want) {
			t.Fatalf("%q gives %q, %v", lines, got, err)
		}
		if _, err := convertScript(unfinished); err == nil && !slices.Contains(block, "///") {
			t.Fatalf("%q has metadata", unfinished)
		}
	}
}
