package program

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// Confinement makes the kernel refuse the writes of a replay that Python has not diverted. Without
// Landlock, only the diversion applies.
type Confinement struct {
	Writable []string // absolute paths that the program changes in place; they must exist
}

// libraryCaches lists the variables that name caches, and their defaults below the user's home.
var libraryCaches = []struct{ variable, inHome string }{
	{"XDG_CACHE_HOME", ".cache"},
	{"CUDA_CACHE_PATH", ".nv/ComputeCache"},
	{"TRITON_CACHE_DIR", ".triton/cache"},
	{"CUPY_CACHE_DIR", ".cupy/kernel_cache"},
	{"HF_HOME", ""},
	{"HF_HUB_CACHE", ""},
	{"HF_DATASETS_CACHE", ""},
	{"HF_MODULES_CACHE", ""},
	{"TORCH_HOME", ""},
	{"TORCH_EXTENSIONS_DIR", ""},
	{"TORCHINDUCTOR_CACHE_DIR", ""},
	{"JAX_COMPILATION_CACHE_DIR", ""},
}

// replayFiles says where a replay writes. It is empty for any other program.
type replayFiles struct {
	diversion pyproc.DivertWritesRequest
	variables []string // NAME=VALUE
}

// protectFiles prepares the options of a replay, after the program's own folders have been made.
func (p *Program) protectFiles() error {
	o := &p.options
	if o.Debug == nil || o.Debug.ReplayFolder == "" {
		return nil
	}
	temporary, err := scratch.CreateTemp("rl-replay")
	if err != nil {
		return fmt.Errorf("make a temporary folder for the replay: %w", err)
	}
	p.releases = append(p.releases, func() { _ = temporary.Remove() })
	linkTemporaryFiles(temporary.Path)

	r := &o.replay
	r.variables = []string{"TMPDIR=" + temporary.Path, "PYTHONDONTWRITEBYTECODE=1"}
	r.diversion.Folder = o.Debug.ReplayFolder
	r.diversion.Writable = append(slices.Clone(o.access.Write), temporary.Path)
	r.findCaches(o, temporary.Path)
	if c := o.Debug.Confinement; c != nil {
		r.diversion.Writable = append(r.diversion.Writable, c.Writable...)
		o.access.Write = slices.Concat(r.diversion.Writable, r.diversion.Caches, []string{r.diversion.Folder})
		o.access.WritesNothingElse = true
	}
	return nil
}

// linkTemporaryFiles links the entries of the usual TMPDIR into a private one, because a program
// may read its data from there. PyTorch's compiler gets no link, since it must write to its folder.
func linkTemporaryFiles(private string) {
	usual, _ := filepath.Abs(os.TempDir())
	entries, _ := os.ReadDir(usual) // a program that needs a missing link names the file
	for _, entry := range entries {
		if name := entry.Name(); name != filepath.Base(private) && !strings.HasPrefix(name, "torchinductor_") {
			_ = os.Symlink(filepath.Join(usual, name), filepath.Join(private, name))
		}
	}
}

// findCaches admits the caches that exist, and moves the others into the temporary folder. A folder
// that contains the program does not count as a cache.
func (r *replayFiles) findCaches(o *Options, temporary string) {
	w := &o.What.Program
	values := map[string]string{}
	for _, entry := range slices.Concat(o.Environment, w.Env.Entries()) {
		name, value, _ := strings.Cut(entry, "=")
		values[name] = value
	}
	r.diversion.Caches = []string{}
	admit := func(path string) {
		if !strings.HasPrefix(w.File, path+"/") {
			r.diversion.Caches = append(r.diversion.Caches, path)
		}
	}
	if _, err := os.Stat(sandbox.SharedMemory); err == nil {
		r.diversion.Caches = append(r.diversion.Caches, sandbox.SharedMemory)
	}
	for _, cache := range libraryCaches {
		path := values[cache.variable]
		if path == "" && cache.inHome == "" {
			continue
		}
		path = cmp.Or(path, filepath.Join("~", cache.inHome))
		if rest, found := strings.CutPrefix(path, "~/"); found {
			path = filepath.Join("/", values["HOME"], rest)
		} else if !filepath.IsAbs(path) {
			path, _ = filepath.Abs(filepath.Join(w.WorkingDirectory(), path))
		}
		if _, err := os.Stat(path); err == nil {
			admit(filepath.Clean(path))
		} else {
			r.variables = append(r.variables, cache.variable+"="+filepath.Join(temporary, cache.variable))
		}
	}
}
