package pyenv

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// Files in the folder of a build.
const (
	packagesName = ".packages.txt"
	commitsName  = ".commits.txt"
)

// pinned matches a line of a requirements file that fixes a package which no folder provides.
var pinned = regexp.MustCompile(`^([\w.-]+)(?:\[.*?\])?(==[^\s;]+| @ [a-z+]+://[^\s$]+\s)`)

// resolve chooses the versions of a recipe without a lock. Like "uv run", it keeps the versions of
// a lock file beside the recipe, where they still fit.
func (c Cache) resolve(ctx context.Context, l *Layout, made recipe, r *Request) (packages string, notes []string, err error) {
	folder, err := c.Sandbox.NewFolder()
	if err != nil {
		return "", nil, err
	}
	defer folder.Remove()
	uv := runner{Cache: c, home: folder.Path, dir: filepath.Join(folder.Path, made.dir)}
	if err := uv.createShared(ctx, made); err != nil {
		return "", nil, err
	}
	preferred, output := "", filepath.Join(folder.Path, packagesName)
	if l.lock != nil {
		top := uv
		top.dir = folder.Path
		export := []string{"export", "--no-hashes", "--no-emit-local", "--python", uv.venv(), "--output-file", output}
		if preferred, err = top.runUV(ctx, append(export, l.selectLocked(&r.Program)...)...); err != nil {
			notes = append(notes, fmt.Sprintf("the versions of the lock file are not used: %v", err))
		}
	}
	compile := []string{"pip", "compile", "--no-header", "--no-annotate", "--no-strip-extras", "--no-generate-hashes",
		"--python", uv.venv(), "--output-file", output, "./" + made.main}
	all, err := uv.runUV(ctx, append(compile, made.args...)...)
	var changed []string
	for line := range strings.Lines(all) {
		pin := pinned.FindStringSubmatch(line)
		if pin == nil || strings.Contains(line, folder.Path) {
			continue
		}
		plain := printable.RemoveLogins(line)
		if strings.Contains(plain, "://") && c.redactor.Hide(plain) != plain {
			continue // everyone sees the packages of a job
		}
		packages += plain
		if preferred != "" && !strings.Contains("\n"+preferred, "\n"+pin[1]+strings.TrimSpace(pin[2])) {
			changed = append(changed, printable.HideCredentials(pin[1]+strings.TrimSpace(pin[2])))
		}
	}
	if changed != nil {
		notes = append(notes, fmt.Sprintf("the lock file does not match: the job gets %.300s; run uv lock", strings.Join(changed, ", ")))
	}
	return packages, notes, err
}

// createShared writes the files of a recipe, and makes an environment without packages.
func (r runner) createShared(ctx context.Context, made recipe) error {
	files := maps.Clone(made.files)
	packages := made.restoreLogins()
	files[packagesName], files[commitsName] = []byte(packages), nil
	for line := range strings.Lines(packages) {
		// As a constraint, a commit conflicts with a branch that has moved on. It must override.
		if strings.Contains(line, " @ git+") {
			files[commitsName] = append(files[commitsName], line...)
		}
	}
	var err error
	for name, content := range files {
		path := filepath.Join(r.home, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644))
	}
	if err := errors.Join(err, r.Sandbox.Chown(r.home)); err != nil {
		return err
	}
	args := append([]string{"venv", r.venv()}, choosePython(made.python)...)
	if strings.HasSuffix(made.main, ".py.lock") {
		args = append(args, "--no-project")
	}
	_, err = r.runUV(ctx, args...)
	return err
}

func choosePython(python string) []string {
	if python == "" {
		return nil
	}
	return []string{"--python", python}
}

// installShared builds the packages of a recipe. Programs cannot write there, so uv compiles the
// bytecode.
func (r runner) installShared(ctx context.Context, made recipe) error {
	if err := r.createShared(ctx, made); err != nil {
		return err
	}
	args := []string{
		"pip", "install", "--requirements", "./" + made.main,
		"--constraints", filepath.Join(r.home, packagesName), "--overrides", filepath.Join(r.home, commitsName),
	}
	if path.Ext(made.main) == ".lock" {
		args = []string{"sync", "--active"}
	}
	if _, err := r.runUV(ctx, slices.Concat(args, made.args, []string{"--compile-bytecode", "--python", r.venv()})...); err != nil {
		return err
	}
	return errors.Join(r.addSiteDir(fmt.Sprintf("os.environ.get(%q)", ownVariable)), os.RemoveAll(filepath.Join(r.home, downloadsName)))
}

// findSiteDir returns the folder site-packages of an environment, relative to its home.
func findSiteDir(home fs.FS) (string, error) {
	found, err := fs.Glob(home, venvName+"/lib/*/site-packages")
	if err != nil || len(found) != 1 {
		return "", fmt.Errorf("the environment has %d folders site-packages; want 1", len(found))
	}
	return found[0], nil
}

// addSiteDir lets the environment's Python import the packages of another one too. dir is an
// expression in Python for the other's site-packages.
func (r runner) addSiteDir(dir string) error {
	home, err := os.OpenRoot(r.home) // a job's code may have put links there
	if err != nil {
		return err
	}
	defer home.Close()
	site, err := findSiteDir(home.FS())
	if err != nil {
		return err
	}
	line := "import os, site, sys; d = " + dir + "; d and d not in sys.path and site.addsitedir(d)\n"
	name := site + "/~ringleader.pth" // the last one that Python reads
	return errors.Join(home.RemoveAll(name), home.WriteFile(name, []byte(line), 0o644), home.Chmod(name, 0o644))
}
