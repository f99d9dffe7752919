package project

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

func wantNotes(t *testing.T, p *Project, parts ...string) {
	t.Helper()
	for i := range max(len(parts), len(p.Notes)) {
		if i >= len(parts) || i >= len(p.Notes) || !strings.Contains(p.Notes[i], parts[i]) {
			t.Fatalf("notes %q, want %q", p.Notes, parts)
		}
	}
}

// TestNestedRepositories: each clone's own rules hold in it, and so do those of a plain folder.
func TestNestedRepositories(t *testing.T) {
	program := writeFolder(t, "a/.gitignore=keys.py", "a/keys.py", "a/net.py", "a/b/.gitignore=local/", "a/b/local/x.py", "a/b/net.py")
	const want = "a/b/net.py a/net.py train.py"
	wantFiles(t, program, want)
	for _, dir := range []string{"a/b", "a", "."} {
		run(t, program.Project, "git", "init", "-q", dir)
		wantFiles(t, program, want)
	}
}

func TestIgnoredImportsAreNamed(t *testing.T) {
	program := writeFolder(t, ".gitignore=data/\nwandb/\nlocal*.py", "net/data/__init__.py", "net/data/loader.py", "net/local.py", "wandb/run/code.py", "local_plot.py",
		"net/a.py=import os, wandb, torch.utils.data\ndef f():\n    from . import (\n  b as c, local)\n", "src/b.py=from net.data.loader import *")
	wantNotes(t, wantFiles(t, program, "net/a.py src/b.py train.py"),
		`"src/b.py" imports "net/data/__init__.py", which stays because git ignores it`, `"net/data/loader.py"`, `"net/a.py" imports "net/local.py"`)
	program.Include = "net"
	wantNotes(t, wantFiles(t, program, "net/a.py net/data/__init__.py net/data/loader.py net/local.py src/b.py train.py"))
}

// TestWhatStaysIsNamed: after a failure, the user learns which file the job may have needed.
func TestWhatStaysIsNamed(t *testing.T) {
	program := writeFolder(t, ".gitignore=*.so\nplugins/\nuv.toml", "net/a.py", "net/fast.cpython-312.so", "plugins/b/c.py", "small.yaml",
		"env/pyvenv.cfg", "r.txt", "uv.toml")
	program.Environment = "r.txt"
	if _, err := Collect(program); err == nil || !strings.Contains(err.Error(), "uv reads uv.toml, but git ignores it") {
		t.Errorf("%v, want a refusal of the ignored settings", err)
	}
	program.Include = "uv.toml"
	p := wantFiles(t, program, "net/a.py r.txt train.py uv.toml")
	wantNotes(t, p)
	if got, want := fmt.Sprint(p.Left), "[{net/fast.cpython-312.so true} {plugins/ true} {small.yaml false}]"; got != want {
		t.Errorf("%s stay, want %s", got, want)
	}
	for reason, want := range map[string]string{
		"ImportError: cannot import name 'fast' from 'net'":      `"net/fast.cpython-312.so"`,
		"ModuleNotFoundError: No module named 'plugins.b'":       `"plugins/"`,
		"[Errno 2] No such file or directory: '/a/b/small.yaml'": `"small.yaml"`,
		"FileNotFoundError: no configuration":                    `"net/fast.cpython-312.so", "plugins/", "small.yaml"`,
		"No such file or directory: 'a;b/small.yaml'":            `"small.yaml"`,
		"ImportError: No module named 'plugins', it's too small": `"plugins/"`,
		"FileNotFoundError: small.yaml not found.":               `"small.yaml"`,
		"ValueError: small is too small":                         "",
	} {
		_, names, _ := strings.Cut(p.ExplainFailure(reason), "without ")
		if names, _, _ = strings.Cut(names, ";"); names != want {
			t.Errorf("%s: %s, want %s", reason, names, want)
		}
	}
}

// TestLinksInUploads: an upload gives the project that its folder gives.
func TestLinksInUploads(t *testing.T) {
	program := writeFolder(t, "net/v2/a.py", "net/now>v2", "a.py>net/now/a.py", "net/b.py>../a.py")
	noError(t, os.Link(program.File, program.Project+"/hard.py"))
	p := wantFiles(t, program, "a.py hard.py net/b.py net/v2/a.py train.py")
	uploaded, err := Select(bytes.NewReader(run(t, filepath.Dir(program.Project), "tar", "c", "study")), job.Program{Project: "study", File: "study/train.py"})
	noError(t, err)
	if uploaded.Digest() != p.Digest() {
		t.Errorf("the upload has the files %q, and another digest", uploaded.listNames())
	}
}

const workspace = `pyproject.toml=project.name = "My.Study"
build-system.requires = []
[tool.uv]
workspace = {members = ["packages/*"], exclude = ["packages/old"]}
sources = {a = {path = "dist/a.whl"}, far = [{path = "../far"}]}`

func TestFilesOfUV(t *testing.T) {
	program := writeFolder(t, workspace, "uv.lock", "uv.toml=find-links = ['links']", "links/b.whl", "links/notes.md", ".gitignore=dist/\n*.so", "README.md",
		"dist/a.whl", "dist/b.whl", "my_study/vocabulary.json", "results.csv", "packages/old/pyproject.toml",
		"packages/x/pyproject.toml", "packages/x/kernel.c", "packages/x/kernel.so")
	program.Environment = "uv.lock"
	const others = "packages/x/pyproject.toml pyproject.toml train.py uv.lock uv.toml"
	wantNotes(t, wantFiles(t, program, "README.md dist/a.whl links/b.whl my_study/vocabulary.json packages/x/kernel.c "+others), `names "../far"`)
	noError(t, os.Truncate(program.Project+"/packages/x/kernel.c", MaxBytes))
	wantNotes(t, wantFiles(t, program, "README.md dist/a.whl links/b.whl my_study/vocabulary.json "+others), `"../far"`, `only the Python files of "packages/x" travel`)

	member := job.Program{Project: program.Project + "/packages/old", File: program.Project + "/packages/old/pyproject.toml", Environment: "pyproject.toml"}
	wantNotes(t, wantFiles(t, member, "pyproject.toml"), program.Project+`/pyproject.toml", which does not travel`)
}

// TestHashesStay: the files that uv finds change no hash of the other files, which a stored job has
// and a resumed one compares. An edit of one of them is named, unless it is a document.
func TestHashesStay(t *testing.T) {
	entries := []string{workspace, "uv.lock", "README.md"}
	for i := range maxHashes {
		entries = append(entries, fmt.Sprintf("src/%d.py", i))
	}
	program := writeFolder(t, entries...)
	program.Environment = "uv.lock"
	listAfter := func(name string) string {
		noError(t, os.WriteFile(filepath.Join(program.Project, name), []byte("edited"), 0o644))
		p, err := Collect(program)
		noError(t, err)
		described := program
		p.Describe(&described)
		return described.Files
	}
	stored := listAfter("unrelated")
	noError(t, os.WriteFile(program.Project+"/src/data.json", nil, 0o644))
	added := listAfter("README.md")
	if changed := ListChanged(stored, added); changed != nil {
		t.Errorf("changed: %q", changed)
	}
	if changed := ListChanged(added, listAfter("src/data.json")); len(changed) != 1 || changed[0] != "src/data.json" {
		t.Errorf("changed: %q, want src/data.json", changed)
	}
}
