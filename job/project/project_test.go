package project

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, dir string, command ...string) []byte {
	t.Helper()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir = dir
	out, err := cmd.Output()
	noError(t, err)
	return out
}

// writeFolder makes a folder with train.py and more files. Each has its name as its content. An
// entry NAME=TEXT has that text, and NAME>TARGET is a link.
func writeFolder(t *testing.T, entries ...string) job.Program {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "study")
	for _, entry := range append(entries, "train.py") {
		name, target, isLink := strings.Cut(entry, ">")
		name, text, hasText := strings.Cut(name, "=")
		if !hasText {
			text = name
		}
		path := filepath.Join(dir, name)
		noError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		if isLink {
			noError(t, os.Symlink(target, path))
		} else {
			noError(t, os.WriteFile(path, []byte(text), 0o644))
		}
	}
	return job.Program{Project: dir, File: dir + "/train.py"}
}

func wantFiles(t *testing.T, program job.Program, want string) *Project {
	t.Helper()
	p, err := Collect(program)
	noError(t, err)
	if got := strings.Join(p.listNames(), " "); got != want {
		t.Errorf("files %s, want %s", got, want)
	}
	return p
}

func TestSelection(t *testing.T) {
	program := writeFolder(t, "net/__init__.py", "net/__pycache__/a.py", "net/alias.py>__init__.py", ".env", ".hooks/a.py",
		"env/pyvenv.cfg", "env/bin/activate_this.py", "conda/conda-meta/history", "conda/lib/os.py", "README.md",
		".gitignore=runs/\nscratch.py\n*.npy\n", "runs/1/train.py", "net/scratch.py", "shared>/usr/share",
		"data/a.npy", "data/b.csv", "data/deep/c.npy", "configs/x/a.yaml", "configs/.secret", "uv.lock", "pyproject.toml")
	const modules = "net/__init__.py net/alias.py train.py"
	if p := wantFiles(t, program, modules); len(p.Notes) != 1 || !strings.Contains(p.Notes[0], `"shared" is a link`) {
		t.Errorf("notes %q", p.Notes)
	}
	parent := filepath.Dir(program.Project)
	run(t, parent, "git", "init", "-q")
	noError(t, os.WriteFile(parent+"/.gitignore", []byte("alias.py\n"), 0o644))
	wantFiles(t, program, "net/__init__.py train.py")
	noError(t, os.WriteFile(parent+"/.gitignore", []byte("study\n"), 0o644))
	wantFiles(t, program, modules)

	program.Include, program.Environment = "configs/\ndata/*.npy", "uv.lock"
	wantFiles(t, program, "configs/x/a.yaml data/a.npy net/__init__.py net/alias.py pyproject.toml train.py uv.lock")
	program.Include, program.Environment = "**/*.{npy,md}", ""
	wantFiles(t, program, "README.md data/a.npy data/deep/c.npy "+modules)
}

func TestBadFolders(t *testing.T) {
	outside := writeFolder(t).File
	for _, c := range []struct{ entry, include, want string }{
		{"a.py>" + outside, "", "a.py is a link to " + outside},
		{"net/a.py>../../a.py", "", "net/a.py is a link to ../../a.py"},
		{"data>" + filepath.Dir(outside), "data", "data is a link"},
		{"data>" + filepath.Dir(outside), "data/*.py", "escapes"},
		{".env", ".env", "never travel"},
		{".git/config", "*/../.git", "never travel"},
		{"a.json", "*.yaml", `include "*.yaml": matches no file`},
		{"a.json", "configs/*", "matches no file"},
		{"a.json", "[a", "is no pattern"},
		{"a\nb.py", "", `has the name "a\nb.py"`},
	} {
		program := writeFolder(t, c.entry)
		program.Include = job.Patterns(c.include)
		if _, err := Collect(program); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with include %q: %v, want %q", c.entry, c.include, err, c.want)
		}
	}
	program := writeFolder(t, "data/huge.bin")
	noError(t, os.Truncate(program.Project+"/data/huge.bin", 5<<30))
	wantFiles(t, program, "train.py")
	program.Include = "data"
	if _, err := Collect(program); err == nil || !strings.Contains(err.Error(), "5121 MiB, most of it in data; want at most 100 MiB") {
		t.Errorf("5 GiB: %v", err)
	}
}

// TestArchives: a project has the same digest in its folder, packed, unpacked, and in a tar file.
func TestArchives(t *testing.T) {
	program := writeFolder(t, "net/ü.py", "run.sh", ".env", ".git/hooks/a.py", "notes.md", "link>/etc")
	program.Include = "run.sh"
	noError(t, os.Chmod(program.Project+"/run.sh", 0o755))
	p := wantFiles(t, program, "net/ü.py run.sh train.py")
	packed, err := p.Pack()
	noError(t, err)
	read, err := Read(bytes.NewReader(packed), ArchiveName(p.Digest()))
	noError(t, err)
	dir := t.TempDir()
	noError(t, read.Unpack(dir))
	if copied := wantFiles(t, job.Program{Project: dir, File: dir + "/train.py", Include: "*"}, "net/ü.py run.sh train.py"); copied.Digest() != p.Digest() {
		t.Error("the unpacked project has another digest")
	}
	if _, err := Read(bytes.NewReader(packed), ArchiveName("00")); err == nil {
		t.Error("read an archive under another digest")
	}
	for _, c := range []struct {
		folder string
		upload []byte
	}{
		{".", packed},
		{".", run(t, program.Project, "tar", "cz", ".")},
		{"study", run(t, filepath.Dir(program.Project), "tar", "c", "study")},
	} {
		uploaded, err := Select(bytes.NewReader(c.upload), job.Program{Project: c.folder, File: c.folder + "/train.py", Include: "run.sh"})
		noError(t, err)
		if uploaded.Digest() != p.Digest() {
			t.Errorf("an upload has the files %q, and another digest", uploaded.listNames())
		}
	}
}

func TestBadArchives(t *testing.T) {
	asTar := func(headers ...tar.Header) []byte {
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		for _, h := range append(headers, tar.Header{Name: "train.py"}) {
			noError(t, w.WriteHeader(&h))
		}
		noError(t, w.Close())
		return b.Bytes()
	}
	asZip := func(size uint64, names ...string) []byte {
		var b bytes.Buffer
		w := zip.NewWriter(&b)
		for _, name := range append(names, "train.py") {
			_, err := w.CreateRaw(&zip.FileHeader{Name: name, UncompressedSize64: size})
			noError(t, err)
		}
		noError(t, w.Close())
		return b.Bytes()
	}
	var many []string
	for i := range MaxFiles {
		many = append(many, fmt.Sprintf("generated/%d.py", i))
	}
	whole := run(t, writeFolder(t).Project, "tar", "cz", ".")
	for _, c := range []struct {
		upload []byte
		want   string
	}{
		{asTar(tar.Header{Name: "../a.py"}), `has the name "../a.py"`},
		{asTar(tar.Header{Name: "a/../../a.txt"}), `has the name "a/../../a.txt"`},
		{asTar(tar.Header{Name: "/etc/a.py"}), `has the name "/etc/a.py"`},
		{asTar(tar.Header{Name: "a.py", Typeflag: tar.TypeSymlink, Linkname: "/etc/passwd"}), "a.py is a link to /etc/passwd"},
		{asTar(tar.Header{Name: "a.py", Typeflag: tar.TypeSymlink, Linkname: "../train.py"}), "a.py is a link to ../train.py"},
		{asTar(tar.Header{Name: "a.py", Typeflag: tar.TypeSymlink, Linkname: "a.py"}), "a.py is a link to a.py"},
		{asTar(tar.Header{Name: "a.py", Typeflag: tar.TypeFifo}), "a.py is no regular file"},
		{asTar(tar.Header{Name: "train.py"}), "duplicate"},
		{asZip(0, "../a.py"), `has the name "../a.py"`},
		{asZip(5 << 30), "more than 100 MiB"},
		{asZip(60<<20, "a.py"), "120 MiB"},
		{asZip(0, many...), "more than 10000 files, most of them in generated"},
		{whole[:len(whole)-4], "unexpected EOF"},
		{[]byte("import torch"), "want a zip, tar or tar.gz file"},
		{nil, "0 entries"},
	} {
		if _, err := Select(bytes.NewReader(c.upload), job.Program{Project: ".", File: "train.py"}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}

// TestEditsAreNamed: in random trees of any size, an edit gives the name of the file or of a folder
// around it, and the list stays short.
func TestEditsAreNamed(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 200 {
		hashes, edited := map[string]string{}, ""
		for i := range 1 + random.IntN(1<<random.IntN(12)) {
			edited = ""
			for range random.IntN(4) {
				edited += fmt.Sprintf("d %d/", random.IntN(1<<random.IntN(6)))
			}
			edited += fmt.Sprintf("%d.py", i)
			hashes[edited] = "1a"
		}
		before := ListHashes(hashes, ".")
		hashes[edited] = "2b"
		after := ListHashes(hashes, ".")
		changed := ListChanged(before, after)
		if len(changed) != 1 || changed[0] != "./" && !strings.HasPrefix(edited, changed[0]) ||
			len(hashes) <= maxHashes && changed[0] != edited || len(ReadHashes(after)) > maxHashes {
			t.Fatalf("%s of %d files was edited: %q of %d hashes", edited, len(hashes), changed, len(ReadHashes(after)))
		}
	}
	for _, c := range []struct {
		a, b string
		want []string
	}{
		{"1 a.py\n", "1 a.py\n2 new.py\n", nil},
		{"", "1 a.py\n2 data/\n", nil},
		{"1 data/a.csv\n", "2 data/\n", []string{"data/"}},
		{"1 ../lib/a.py\n", ListHashes(map[string]string{"lib/a.py": "2"}, "scripts"), []string{"../lib/a.py"}},
	} {
		if got := ListChanged(c.a, c.b); !slices.Equal(got, c.want) {
			t.Errorf("%q and %q: %q, want %q", c.a, c.b, got, c.want)
		}
	}
}

// TestIgnoredInAnyClone: git distrusts the clone of another user, as in a container's volume, and a
// hook's variables name the repository from another folder.
func TestIgnoredInAnyClone(t *testing.T) {
	for name, value := range map[string]string{"GIT_TEST_ASSUME_DIFFERENT_OWNER": "1", "GIT_DIR": ".git"} {
		t.Run(name, func(t *testing.T) {
			program := writeFolder(t, "keys.py", "net.py", "runs/1/code.py")
			parent := filepath.Dir(program.Project)
			run(t, parent, "git", "init", "-q")
			noError(t, os.WriteFile(parent+"/.gitignore", []byte("keys.py\nruns/\n"), 0o644))
			t.Setenv(name, value)
			wantFiles(t, program, "net.py train.py")
			t.Setenv("PATH", "")
			wantNotes(t, wantFiles(t, program, "net.py train.py"))
		})
	}
}
