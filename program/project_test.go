package program

import (
	"bytes"
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/job/project"
)

// writeProgram writes train.py, which is regression with more text, and other files into a folder.
func writeProgram(t *testing.T, more string, files map[string]string) Options {
	t.Helper()
	o, dir := optionsFor(pythontest.NumPy(t), regression+more), t.TempDir()
	o.What.Program.File, files["train.py"] = dir+"/train.py", o.What.Program.Source
	o.Environment = append(o.Environment, "PYTHONDONTWRITEBYTECODE=1")
	for name, text := range files {
		writeBeside(t, o, name, text)
	}
	return o
}

func writeBeside(t *testing.T, o Options, name, text string) {
	t.Helper()
	path := filepath.Join(filepath.Dir(o.What.Program.File), name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func wantOpenError(t *testing.T, o Options, parts ...string) {
	t.Helper()
	p, err := Open(t.Context(), o)
	if err == nil {
		p.Close()
	}
	if err == nil || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(err.Error(), part) }) {
		t.Errorf("%v; want %q", err, parts)
	}
}

// TestModulesOnASharedDisk: the job's code is what the program imports, also late or by name. A
// worker refuses an edit of that code, and no other edit.
func TestModulesOnASharedDisk(t *testing.T) {
	o := writeProgram(t, `
import importlib, net.blocks
importlib.import_module("by_name")
def evaluate(params, config):
    from late import score
`, map[string]string{
		"net/__init__.py": "", "net/blocks.py": "def f():\n    from ..net import a\n    from . import lazy", "net/lazy.py": "",
		"by_name.py": "", "late/score.py": "", "plot.py": "", "net/unused.py": "",
	})
	o.Advise = true
	modules := open(t, o).Modules
	want := []string{"by_name.py", "late/score.py", "net/__init__.py", "net/blocks.py", "net/lazy.py"}
	if got := slices.Sorted(maps.Keys(modules)); !slices.Equal(got, want) {
		t.Fatalf("modules %q, want %q", got, want)
	}
	o.Advise, o.What.Program.Files = false, project.ListHashes(modules, ".")
	writeBeside(t, o, "plot.py", "edited = True")
	open(t, o)
	writeBeside(t, o, "net/blocks.py", "edited = True")
	wantOpenError(t, o, "train.py imports the module net/blocks.py, which has changed", "what.program.project")
}

// sendProject moves the folder of a program into an archive.
func sendProject(t *testing.T, o Options) Options {
	t.Helper()
	w := &o.What.Program
	w.Project = filepath.Dir(w.File)
	files, err := project.Collect(*w)
	if err != nil {
		t.Fatal(err)
	}
	packed, err := files.Pack()
	if err != nil {
		t.Fatal(err)
	}
	store, name := mem.New(), project.ArchiveName(files.Digest())
	if err := store.Put(t.Context(), name, bytes.NewReader(packed), int64(len(packed)), nil, false); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(w.Project); err != nil {
		t.Fatal(err)
	}
	files.Attach(w, "/projects/"+name)
	o.OpenStore = func(context.Context, string) (checkpoints.Store, error) { return store, nil }
	return o
}

// TestProjectFromArchive: the program finds its modules before installed ones, and its data by a
// relative path. Its folder ends with it.
func TestProjectFromArchive(t *testing.T) {
	o := writeProgram(t, `
import pyarrow, study
def dataset(config):
    return [np.float32(x) for x in range(pyarrow.COUNT + study.COUNT + int(open("data/count").read()))]
`, map[string]string{"pyarrow.py": "COUNT = 100", "src/study/__init__.py": "COUNT = 20", "data/count": "3"})
	o.What.Program.Include = "data"
	p, err := Open(t.Context(), sendProject(t, o))
	if err != nil {
		t.Fatal(err)
	}
	p.Close()
	if _, err := os.Stat(p.options.What.Program.Project); p.Examples != 123 || err == nil {
		t.Errorf("%d examples, and the folder: %v; want 123, and no folder", p.Examples, err)
	}
}

func TestErrorsOfProjects(t *testing.T) {
	files := map[string]string{"net/a.py": "def f():\n    1 / 0", "count": "3"}
	for more, want := range map[string]string{
		"import net.a; net.a.f()": "in <module>, net/a.py line 2 in f: ZeroDivisionError",
		"open('count')":           "what.program.include names its data",
		"import absent":           "what.program.environment",
	} {
		wantOpenError(t, sendProject(t, writeProgram(t, more, files)), want)
	}
	wantOpenError(t, optionsFor(pythontest.NumPy(t), "import net"), "No module named 'net'", "what.program.project")
}
