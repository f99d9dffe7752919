package program

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/job/project"
)

// compiling returns the options of a program in a folder, which can call a stand-in for Triton.
func compiling(t *testing.T, folder, code, variable string) Options {
	t.Helper()
	installed := t.TempDir() + "/site-packages"
	build, err := os.ReadFile("testdata/triton_build.py")
	noError(t, err)
	noError(t, os.MkdirAll(installed+"/triton", 0o755))
	noError(t, os.WriteFile(installed+"/triton/__init__.py", nil, 0o644))
	noError(t, os.WriteFile(installed+"/triton/build.py", build, 0o644))
	o := optionsFor(pythontest.NumPy(t), regression+"from triton import build\n"+code)
	o.What.Program.File, o.Advise, o.ListsUsage = folder+"/train.py", true, true
	noError(t, os.WriteFile(o.What.Program.File, []byte(o.What.Program.Source), 0o644))
	o.Environment = append(o.Environment, "PYTHONPATH="+installed, "TRITON_CACHE_DIR=", variable)
	return o
}

// listCompared returns the base names of the files that a submission would compare.
func listCompared(p *Program, began time.Time) (names []string) {
	p.CaptureFiles(nil, began)
	all := slices.Concat(slices.Collect(maps.Keys(p.Copy.Compared)), slices.Collect(maps.Keys(p.Copy.Built)))
	for _, f := range p.DataFiles {
		all = append(all, f.Path)
	}
	for _, name := range all {
		names = append(names, filepath.Base(name))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func TestCompileCacheIsNotCompared(t *testing.T) {
	const inLoading = "build.compile_module('cuda_utils')\n"
	const inStep = "plain = gradient\ndef gradient(params, batch):\n    " + inLoading + "    return plain(params, batch)\n"
	for name, c := range map[string]struct{ code, variable string }{
		"in a step":            {inStep, "TRITON_HOME=HOME"},
		"in the loading":       {inLoading, "TRITON_HOME=HOME"},
		"beside the program":   {inLoading, "TRITON_CACHE_DIR=FOLDER/cache"},
		"in a folder for data": {inLoading, "TRITON_CACHE_DIR=FOLDER/data"},
	} {
		t.Run(name, func(t *testing.T) {
			newOptions := func() Options {
				folder := t.TempDir()
				noError(t, os.Mkdir(folder+"/data", 0o755))
				noError(t, os.WriteFile(folder+"/data/rows.json", []byte("[]"), 0o644))
				code := c.code + "open(__file__.replace('train.py', 'data/rows.json')).close()\n"
				return compiling(t, folder, code, strings.NewReplacer("=HOME", "="+t.TempDir(), "FOLDER", folder).Replace(c.variable))
			}
			submitter, worker := newOptions(), newOptions()
			worker.Note = func(text string) { t.Error(text) }
			for _, cache := range []string{"cold", "warm"} {
				began := time.Now()
				p := open(t, submitter)
				if got := listCompared(p, began); !slices.Equal(got, []string{"rows.json"}) {
					t.Errorf("with a %s cache, the job compares %q", cache, got)
				}
				worker.What.Program.Files = project.WithImports("", p.Imports)
				noError(t, open(t, worker).compareImports(&worker.What))
			}
		})
	}
}

func TestUsersExtensionIsCompared(t *testing.T) {
	for _, load := range []string{
		"sys.path.append(os.path.dirname(path))\nimport kernels\n",
		"importlib.util.module_from_spec(importlib.util.spec_from_file_location('kernels', path))\n",
	} {
		openWithOwnBuild := func() *Program {
			code := "import importlib.util, os, sys\npath = build.build('kernels', os.environ['LIBRARY'])\n" + load
			return open(t, compiling(t, t.TempDir(), code, "LIBRARY="+t.TempDir()))
		}
		submitted, p := openWithOwnBuild().Imports, openWithOwnBuild()
		p.options.What.Program.Files = project.WithImports("", submitted)
		if err := p.compareImports(&p.options.What); err == nil || !strings.Contains(err.Error(), "the package kernels has other code") {
			t.Errorf("%s: got %v", load, err)
		}
	}
}
