// Package pyenv gives a job the Python packages that "uv run" gives in its project's folder.
//
// Most packages lie in a cache, which jobs and the workers of one machine share. The project itself
// and its local packages are installed for each job. Begin with Cache.Open. ReadLayout tells which
// files must travel with a job. See docs/guides/trainer/projects.md.
package pyenv

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/job"
)

// Request asks for the environment of a program.
type Request struct {
	Program job.Program    // Project is a folder of this machine, or empty
	Python  string         // the interpreter to build on; empty: uv chooses one
	Access  sandbox.Access // to the project's folder
	Secrets job.Secrets    // for uv
	// ReadSources returns the files that travel with the program, by name.
	ReadSources func() (map[string][]byte, error)
	CheckLock   bool // a lock file that is out of date gets a note
}

// Environment is a built environment. It is not removed before Close.
type Environment struct {
	Packages string   // the value of what.program.packages
	Notes    []string // what the user should know
	Unused   string   // names the extras and groups that the program could ask for; may be empty

	shared  string
	lock    *os.File // of shared
	own     *scratch.Dir
	ownSite string // its site-packages; empty: the job has no packages of its own
}

// Python returns the path of the interpreter.
func (e *Environment) Python() string { return filepath.Join(e.shared, venvName, "bin", "python") }

// Dirs returns the folders that a program must be able to read.
func (e *Environment) Dirs() []string {
	if e.ownSite == "" {
		return []string{e.shared}
	}
	return []string{e.own.Path, e.shared}
}

// Activate returns the variables NAME=VALUE of a process that uses the environment.
func (e *Environment) Activate(variables []string) []string {
	search := "/usr/local/bin:/usr/bin:/bin"
	for _, entry := range variables {
		if value, found := strings.CutPrefix(entry, "PATH="); found {
			search = value
		}
	}
	for _, dir := range slices.Backward(e.Dirs()) {
		search = filepath.Join(dir, venvName, "bin") + ":" + search
	}
	return append(slices.Clone(variables), "PATH="+search, "VIRTUAL_ENV="+filepath.Join(e.shared, venvName), ownVariable+"="+e.ownSite)
}

// Close ends the use.
func (e *Environment) Close() {
	if e.lock != nil {
		_ = markUsed(e.shared) // without it, it is built again earlier
		_ = e.lock.Close()
	}
	if e.own != nil {
		_ = e.own.Remove() // the next folder's creation removes what stays
	}
}

// Open returns the environment of a program. It resolves the versions, unless the program has them
// or a lock file. It builds the shared packages, or waits for another process that does, unless the
// cache has them. A build that fails leaves nothing behind.
func (c Cache) Open(ctx context.Context, r Request) (*Environment, error) {
	var project fs.FS
	if r.Program.Project != "" {
		root, err := os.OpenRoot(r.Program.Project)
		if err != nil {
			return nil, err
		}
		defer root.Close()
		project = root.FS()
	}
	l, err := ReadLayout(project, r.Program)
	if err != nil {
		return nil, err
	}
	ctx, stop := c.showProgress(ctx)
	defer stop()
	c.Environment = l.chooseIndex(c.Environment)
	c.grantVariables(&r)
	e := &Environment{Notes: l.Notes, Unused: l.describeUnused(&r.Program)}
	if err := c.fillEnvironment(ctx, e, l, &r); err != nil {
		e.Close()
		if l.Notes != nil {
			err = fmt.Errorf("%w; %s", err, l.Notes[0])
		}
		return nil, err
	}
	return e, nil
}

func (c Cache) fillEnvironment(ctx context.Context, e *Environment, l *Layout, r *Request) error {
	made, err := l.readRecipe(r)
	if err != nil {
		return err
	}
	if !l.isLocked() && made.packages == "" {
		var notes []string
		if made.packages, notes, err = c.resolve(ctx, l, made, r); err != nil {
			return err
		}
		e.Notes = append(e.Notes, notes...)
	}
	dir, err := c.createDir()
	if err != nil {
		return err
	}
	name, err := nameFolder(made, r.listVariables())
	if err != nil {
		return err
	}
	e.Packages, e.shared = made.packages, skipOrphans(filepath.Join(dir, name))
	ways, checks := l.listOwn(&r.Program), r.CheckLock && l.isLocked()
	if ways == nil && !checks {
		return c.openShared(ctx, e, made)
	}
	if e.own, err = c.Sandbox.NewFolder(); err != nil {
		return err
	}
	if err := c.Sandbox.Chown(e.own.Path); err != nil {
		return err
	}
	uv := runner{Cache: c, home: e.own.Path, dir: r.Program.Project, access: r.Access}
	withShared := uv
	withShared.access.Read = append([]string{e.shared}, r.Access.Read...)
	if checks { // before a build, which takes long
		checker, python := uv, made.python
		if markUsed(e.shared) == nil {
			checker, python = withShared, e.Python() // uv need not download one
		}
		note, err := checker.checkLock(ctx, l, python)
		if err != nil {
			return err
		} else if note != "" {
			e.Notes = append(e.Notes, note)
		}
	}
	if err := c.openShared(ctx, e, made); err != nil || ways == nil {
		return err
	}
	return withShared.installOwn(ctx, e, l, ways)
}

// describeUnused names the extras and groups of the project that a program does not get.
func (l *Layout) describeUnused(p *job.Program) string {
	if l.main != lockFile && l.main != projectFile {
		return ""
	}
	var parts []string
	add := func(field string, all table, used []string) {
		if unused := slices.DeleteFunc(all.listKeys(), func(name string) bool { return slices.Contains(used, name) }); len(unused) > 0 {
			parts = append(parts, fmt.Sprintf("%s can add %.200s", field, strings.Join(unused, ", ")))
		}
	}
	add("what.program.extras", l.project.getTable("project", "optional-dependencies"), p.Extras.List())
	add("what.program.groups", l.project.getTable("dependency-groups"), l.listGroups(p))
	return strings.Join(parts, "; ")
}
