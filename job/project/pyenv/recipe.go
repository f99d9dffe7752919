package pyenv

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/job"
)

// maxArchives bounds the local wheels of a recipe, which is in memory. A project has no more.
const maxArchives = 100 << 20

// recipe is all that the build of shared packages gets. So equal recipes give equal packages, and
// one job cannot change those of another job's recipe.
type recipe struct {
	python   string // the interpreter to build on; empty: uv chooses one
	packages string // the versions, if no lock file has them
	main     string // a lock file, a pyproject.toml, or a requirements file
	dir      string // in which uv runs
	args     []string
	files    map[string][]byte
}

// readRecipe returns the recipe of the packages that jobs can share. With a lock file, those are
// all but the local folders. Without one, uv needs these folders to resolve, so they are part of
// the recipe.
func (l *Layout) readRecipe(r *Request) (recipe, error) {
	made := recipe{python: r.Python, main: l.main, dir: ".", files: map[string][]byte{}}
	if err := l.readFiles(made.files); err != nil {
		return made, err
	}
	if l.isLocked() || !l.needsSources() {
		resetVersions(made.files)
	}
	if l.script != "" {
		made.files[l.script] = formatScript(l.metadata)
	}
	if l.isLocked() {
		if made.python == "" && made.files[versionFile] == nil {
			made.python = l.metadata.getText("requires-python") // "uv venv" reads no script
		}
		folders, _, absent := l.sortLocked()
		made.args = slices.Concat(l.selectLocked(&r.Program), repeatFlag("--no-install-package", slices.Concat(folders, absent)))
		return made, nil
	}
	made.packages = r.Program.Packages
	reducePipSettings(made.files)
	made.args = slices.Concat(repeatFlag("--extra", r.Program.Extras.List()), repeatFlag("--group", l.listGroups(&r.Program)))
	if l.needsSources() {
		sources, err := r.ReadSources()
		if err != nil {
			return made, err
		}
		for name, content := range sources {
			if slices.ContainsFunc(l.Packages, func(p Package) bool { return p.Dir == "." || strings.HasPrefix(name, p.Dir+"/") }) {
				made.files[name] = content
			}
		}
	}
	if l.main == job.Inline {
		if made.main, made.dir = projectFile, path.Dir(l.script); l.hasPackage(made.dir) {
			return made, fmt.Errorf("the program depends on its own folder; want uv lock --script, and the environment %s.lock", l.script)
		}
		delete(made.files, path.Join(made.dir, settingsFile))
		made.files[path.Join(made.dir, projectFile)] = convertScript(l.metadata, l.settings)
	}
	return made, nil
}

func (l *Layout) readFiles(files map[string][]byte) (err error) {
	for _, name := range l.Files {
		if files[name], err = fs.ReadFile(l.fsys, name); err != nil {
			return err
		}
		if path.Base(name) == projectFile {
			files[name] = reduceProject(files[name])
		}
	}
	room := int64(maxArchives)
	for _, top := range l.Archives {
		err := fs.WalkDir(l.fsys, top, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || name != top && !IsIndexFile(name) {
				return err
			}
			info, err := fs.Stat(l.fsys, name)
			if err == nil && info.Mode().IsRegular() && info.Size() <= room { // else uv misses it
				room -= info.Size()
				files[name], err = fs.ReadFile(l.fsys, name)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// lockedFolder matches the beginning of a local folder's entry, as uv writes it into a lock file.
// The second group is the line with its name.
var lockedFolder = regexp.MustCompile(`(\[\[package\]\]\r?(\nname = ".*"\r?\n))version = ".*"(\r?\nsource = \{ (?:editable|virtual|directory) = )`)

// resetVersions gives the project and its local folders the version 0 in the files of a build that
// does not install them. A release of the project then needs no new environment.
func resetVersions(files map[string][]byte) {
	for name, text := range files {
		if path.Ext(name) == ".lock" {
			files[name] = lockedFolder.ReplaceAllFunc(text, func(entry []byte) []byte {
				if bytes.Count(text, lockedFolder.FindSubmatch(entry)[2]) > 1 {
					return entry // the lock file tells packages of one name apart by their versions
				}
				return lockedFolder.ReplaceAll(entry, []byte(`${1}version = "0"${3}`))
			})
		} else if path.Base(name) == projectFile {
			if t := parseTable(text); t.getTable("project").getText("version") != "" {
				t.getTable("project")["version"] = "0"
				files[name] = t.format()
			}
		}
	}
}

// IsIndexFile tells whether uv reads a file in a folder that serves as an index.
func IsIndexFile(name string) bool { return archiveName.MatchString(name) || path.Ext(name) == ".html" }

// needsSources tells whether uv must build a local folder to resolve an environment without a lock.
func (l *Layout) needsSources() bool {
	return slices.ContainsFunc(l.Packages, func(p Package) bool {
		return p.Dir != "." || l.main != projectFile || !l.project.hasStaticDependencies()
	})
}

// sortLocked returns the names of the packages in the lock file: the local folders, the shared
// packages, and the paths that the project lacks.
func (l *Layout) sortLocked() (folders, shared, absent []string) {
	for _, p := range l.lock.getTables("package") {
		name, source := p.getText("name"), p.getTable("source")
		folder := source.getText("editable") + source.getText("directory")
		place := folder + source.getText("path")
		switch {
		case place != "" && !path.IsAbs(place) && !l.exists(path.Join(path.Dir(l.main), place)):
			absent = append(absent, name)
		case folder != "":
			folders = append(folders, name)
		default:
			shared = append(shared, name)
		}
	}
	return folders, shared, absent
}

// selectLocked returns the arguments with which uv takes a program's packages from the lock file.
func (l *Layout) selectLocked(p *job.Program) []string {
	if l.script != "" {
		return []string{"--frozen", "--script", l.script}
	}
	args := slices.Concat([]string{"--frozen"}, repeatFlag("--extra", p.Extras.List()), repeatFlag("--group", p.Groups.List()))
	if !slices.Contains(p.Groups.List(), "dev") {
		args = append(args, "--no-dev")
	}
	return args
}

// listGroups returns the dependency groups that a program gets: those that it names, and the
// default ones but "dev".
func (l *Layout) listGroups(p *job.Program) []string {
	if l.main != projectFile && l.main != lockFile {
		return nil
	}
	uv := l.project.getTable("tool", "uv")
	defaults := getList[string](uv, "default-groups")
	if uv["default-groups"] == "all" {
		defaults = l.project.getTable("dependency-groups").listKeys()
	}
	return append(slices.DeleteFunc(defaults, func(group string) bool { return group == "dev" }), p.Groups.List()...)
}

func repeatFlag(flag string, values []string) (args []string) {
	for _, value := range values {
		args = append(args, flag+"="+value)
	}
	return args
}

// hashRecipe returns the name of the recipe's packages in a cache.
func (r recipe) hashRecipe() string {
	h := sha256.New()
	fmt.Fprintf(h, "%q %q %q %q %q", r.python, r.packages, r.main, r.dir, r.args)
	for _, name := range slices.Sorted(maps.Keys(r.files)) {
		fmt.Fprintf(h, " %q %x", name, sha256.Sum256(r.files[name]))
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:16])
}
