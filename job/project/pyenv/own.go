package pyenv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/job"
)

// ownVariable names the site-packages with a job's own packages to the shared Python.
const ownVariable = "PROJECT_SITE_PACKAGES"

// checkLock asks uv whether the lock file matches the project. It returns a note if it does not, or
// if uv cannot tell. The job gets the locked packages in any case.
func (r runner) checkLock(ctx context.Context, l *Layout, python string) (note string, err error) {
	args := append([]string{"lock"}, choosePython(python)...)
	mend := "uv lock"
	if l.script != "" {
		// uv looks for the index of a script's source from the working directory.
		r.dir = filepath.Join(r.dir, path.Dir(l.script))
		args, mend = append(args, "--script", "./"+path.Base(l.script)), "uv lock --script "+l.script
	}
	// The lock was made with its author's settings, and a worker's mirror must not outdate it.
	for _, p := range l.lock.getTables("package") {
		if index := p.getTable("source").getText("registry"); strings.Contains(index, "://") || path.IsAbs(index) {
			args = appendNew(args, "--index="+index)
		}
	}
	options := l.lock.getTable("options")
	for _, keys := range [][]string{
		{"--resolution", "resolution-mode"}, {"--prerelease", "prerelease-mode"}, {"--fork-strategy", "fork-strategy"},
		{"--exclude-newer", "exclude-newer-span", "exclude-newer"},
	} {
		if i := slices.IndexFunc(keys, func(key string) bool { return options.getText(key) != "" }); i > 0 {
			args = append(args, keys[0]+"="+options.getText(keys[i]))
		}
	}
	if text, _ := fs.ReadFile(l.fsys, l.main); bytes.Contains(text, []byte(`index = "file://`)) {
		// The lock has the absolute path of a source's local index, so --check fails in each copy
		// of the project. Only the packages can be compared.
		var changes string
		r.returnsLog = true
		if changes, err = r.runUV(ctx, append(args, "--dry-run")...); complaint(changes).matches(packagesDiffer) {
			err = complaint(changes)
		}
	} else {
		_, err = r.runUV(ctx, append(args, "--check")...)
	}
	switch c, complained := errors.AsType[complaint](err); {
	case !complained:
		return "", err
	case (c.matches(lockDiffers) || c.matches(packagesDiffer)) && !c.matches(buildFailed):
		return fmt.Sprintf("the lock file is out of date, and the job gets its packages as they are; run %s (%v)", mend, c), nil
	}
	return fmt.Sprintf("%s is used as it is, and may be out of date: %v", l.main, err), nil
}

// listOwn returns the ways to install the local folders that the shared packages lack, as arguments
// of uv. Each way has fewer packages than the one before: first all, then all but the project.
func (l *Layout) listOwn(p *job.Program) (ways [][]string) {
	if !l.isLocked() {
		if l.main == projectFile && l.project.isPackage() {
			ways = append(ways, []string{"pip", "install", "--no-deps", "--no-require-hashes", "--no-system", "--editable", "."})
		}
		return ways
	}
	folders, shared, absent := l.sortLocked()
	if folders == nil {
		return nil
	}
	all := slices.Concat([]string{"sync", "--active"}, l.selectLocked(p), repeatFlag("--no-install-package", slices.Concat(shared, absent)))
	if l.script == "" && l.project.isPackage() && len(folders) > 1 {
		return [][]string{all, append(slices.Clone(all), "--no-install-project")}
	}
	return [][]string{all}
}

// installOwn installs a job's local folders into an environment of its own, which sees the shared
// packages. A package that cannot be built gets a note, because most programs import their modules
// from the project's folder.
func (r runner) installOwn(ctx context.Context, e *Environment, l *Layout, ways [][]string) error {
	if _, err := r.runUV(ctx, "venv", "--no-project", "--python", e.Python(), r.venv()); err != nil {
		return err
	}
	site, err := findSiteDir(os.DirFS(e.shared))
	if err == nil {
		err = r.addSiteDir(strconv.Quote(filepath.Join(e.shared, site)))
	}
	if err != nil {
		return err
	}
	e.ownSite = filepath.Join(r.home, site)
	for i, args := range ways {
		attempt, what := r, "the local packages are"
		if i == 0 && l.script == "" && l.project.isPackage() {
			attempt.Patience, what = 0, "the project itself is" // few programs need it
		}
		_, err := attempt.runUV(ctx, append(args, "--compile-bytecode", "--python", r.venv())...)
		if !errors.As(err, new(complaint)) {
			return errors.Join(err, os.RemoveAll(filepath.Join(r.home, downloadsName)))
		}
		e.Notes = append(e.Notes[:len(e.Notes)-i], fmt.Sprintf("%s not installed: %v", what, err))
	}
	return nil
}
