package pyenv

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/job"
)

const (
	lockFile     = "uv.lock"
	projectFile  = "pyproject.toml"
	settingsFile = "uv.toml"
	versionFile  = ".python-version"
)

// Layout names what uv reads in a project's folder. All names are relative to that folder.
type Layout struct {
	Files    []string  // settings, locks and requirements
	Named    []string  // the Files that the job file names, directly or through a requirements file
	Archives []string  // wheels and source archives, and folders that serve as an index
	Packages []Package // that uv builds from a folder
	Notes    []string  // about paths that the project lacks

	fsys     fs.FS
	main     string // the file from which the environment is built
	script   string // the program's file, if it has the metadata
	metadata table  // of the script
	project  table  // the pyproject.toml at the top
	settings table  // its table tool.uv, or the uv.toml that hides it
	lock     table  // the lock file that belongs to main, if there is one
	index    string // that a requirements file puts in the place of PyPI
	absent   []string
}

// Package is a folder that uv builds.
type Package struct {
	Dir       string
	Sources   []string // files and folders with its code and data
	Documents []string // which a build needs, and a program does not
}

// ReadLayout follows the paths in the files of a program's environment. project is nil if the
// program has none.
func ReadLayout(project fs.FS, program job.Program) (*Layout, error) {
	l := &Layout{fsys: project, main: path.Clean(program.Environment)}
	if program.Environment == "" {
		return l, nil
	}
	if l.addOptional(projectFile) {
		l.project = l.readTable(projectFile)
	}
	if l.settings = l.project.getTable("tool", "uv"); l.addOptional(settingsFile) {
		l.settings = l.readTable(settingsFile)
	}
	l.addIndexes(".", l.settings)
	var err error
	switch {
	case l.main == job.Inline || l.isLocked() && l.main != lockFile:
		err = l.addScript(program)
	case l.main == lockFile || l.main == projectFile:
		if err = l.addRequired(l.main); err == nil {
			err = l.addRequired(projectFile)
		}
		l.addProject(".", l.project.isPackage() || l.project["project"] != nil && !l.project.hasStaticDependencies())
		l.addLock(lockFile)
	default:
		err = l.addRequirements(l.main)
	}
	if l.main != job.Inline && l.addOptional(versionFile) {
		l.Named = append(l.Named, versionFile)
	}
	for _, name := range l.absent {
		l.Notes = append(l.Notes, fmt.Sprintf("the environment names %q, which is not within the project's folder, and is left out; "+
			"want it there, or a what.program.project that contains it", name))
	}
	return l, err
}

// isLocked tells whether the environment is a lock file, which is installed as it is.
func (l *Layout) isLocked() bool { return path.Ext(l.main) == ".lock" }

func (l *Layout) exists(name string) bool {
	if l.fsys == nil {
		return false
	}
	_, err := fs.Stat(l.fsys, name)
	return err == nil
}

func (l *Layout) readTable(name string) table {
	text, _ := fs.ReadFile(l.fsys, name) // the reader of Files reports the error
	return parseTable(text)
}

func appendNew(names []string, name string) []string {
	if slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

func (l *Layout) addOptional(name string) (exists bool) {
	if exists = l.exists(name); exists {
		l.Files = appendNew(l.Files, name)
	} else if l.fsys != nil {
		if _, err := fs.ReadLink(l.fsys, name); err == nil { // it leaves the project
			l.absent = appendNew(l.absent, name)
		}
	}
	return exists
}

func (l *Layout) addRequired(name string) error {
	if !fs.ValidPath(name) || l.fsys == nil {
		return fmt.Errorf("%s names %s; want files within the project's folder", l.main, name)
	}
	if _, err := fs.Stat(l.fsys, name); err != nil {
		return fmt.Errorf("%s: %w; want this file in the project's folder", name, errors.Unwrap(err))
	}
	l.Files, l.Named = appendNew(l.Files, name), appendNew(l.Named, name)
	return nil
}

func (l *Layout) addScript(program job.Program) error {
	if l.script = filepath.Base(program.File); l.fsys != nil {
		l.script, _ = filepath.Rel(program.Project, program.File) // the job was validated
		if program.Source == "" {
			text, _ := fs.ReadFile(l.fsys, l.script) // it has no metadata then
			program.Source = string(text)
		}
	}
	text, err := readMetadata(program.Source)
	if err != nil {
		return err
	}
	if l.metadata = parseTable([]byte(text)); l.metadata == nil {
		return errors.New(`the lines between "# /// script" and "# ///" are no TOML; want them as uv add --script writes them`)
	}
	l.addSources(path.Dir(l.script), l.metadata.getTable("tool", "uv"))
	if l.addLock(l.script + ".lock"); l.isLocked() {
		return l.addRequired(l.main)
	}
	return nil
}

// findLocal returns the name in the project of a path that is relative to the folder from. It
// returns "" for a URL, for a path on the workers' disks, and for a path that the project lacks.
func (l *Layout) findLocal(from, place string) string {
	if rest, found := strings.CutPrefix(place, "file://${PROJECT_ROOT}"); found {
		place = "." + rest
	}
	place = strings.TrimPrefix(place, "file:")
	if place == "" || path.IsAbs(place) || strings.ContainsAny(place, ":$") {
		return ""
	}
	name := path.Join(from, place)
	if !l.exists(name) {
		l.absent = appendNew(l.absent, name)
		return ""
	}
	return name
}

// addDependency adds a wheel, a source archive or the folder of a package.
func (l *Layout) addDependency(from, place string) {
	if name := l.findLocal(from, place); name != "" {
		if info, err := fs.Stat(l.fsys, name); err == nil && info.IsDir() {
			l.addProject(name, true)
		} else {
			l.Archives = appendNew(l.Archives, name)
		}
	}
}

func (l *Layout) addIndex(from, place string) {
	if name := l.findLocal(from, place); name != "" {
		l.Archives = appendNew(l.Archives, name)
	}
}

func (l *Layout) addIndexes(from string, settings table) {
	for _, place := range settings.listIndexes() {
		l.addIndex(from, place)
	}
}

// addSources adds the paths in a table tool.uv.
func (l *Layout) addSources(from string, uv table) {
	l.addIndexes(from, uv)
	sources := uv.getTable("sources")
	for _, name := range sources.listKeys() {
		for _, source := range sources.getTables(name) {
			l.addDependency(from, source.getText("path"))
		}
	}
}

func (l *Layout) hasPackage(dir string) bool {
	return slices.ContainsFunc(l.Packages, func(p Package) bool { return p.Dir == dir })
}

// addProject adds a folder's pyproject.toml, its local dependencies, and the members of its
// workspace.
func (l *Layout) addProject(dir string, isBuilt bool) {
	if l.hasPackage(dir) {
		return
	}
	var t table
	if name := path.Join(dir, projectFile); l.addOptional(name) {
		t = l.readTable(name)
	}
	if isBuilt {
		l.Packages = append(l.Packages, l.describePackage(dir, t))
	}
	l.addSources(dir, t.getTable("tool", "uv"))
	workspace := t.getTable("tool", "uv", "workspace")
	for _, pattern := range getList[string](workspace, "members") {
		for _, member := range l.glob(dir, pattern) {
			isExcluded := func(pattern string) bool { return slices.Contains(l.glob(dir, pattern), member) }
			if member != dir && l.exists(path.Join(member, projectFile)) && !slices.ContainsFunc(getList[string](workspace, "exclude"), isExcluded) {
				l.addProject(member, true)
			}
		}
	}
}

// addLock adds a lock file, if it exists, and the paths in it.
func (l *Layout) addLock(name string) {
	if !l.addOptional(name) {
		return
	}
	if l.lock = l.readTable(name); !l.isLocked() {
		return // only its versions count
	}
	for _, p := range l.lock.getTables("package") {
		source := p.getTable("source")
		l.addIndex(path.Dir(name), source.getText("registry"))
		l.addDependency(path.Dir(name), source.getText("path")+source.getText("editable")+source.getText("directory"))
	}
}

// NoteParents returns a note if uv, run in a folder, reads settings or a workspace above it.
func (l *Layout) NoteParents(dir string) []string {
	dir, _ = filepath.Abs(dir) // the caller has opened it
	for l.main != "." && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		parent := Layout{fsys: os.DirFS(dir)}
		name, uv := projectFile, parent.readTable(projectFile).getTable("tool", "uv")
		if uv["workspace"] == nil && parent.exists(settingsFile) {
			name, uv = settingsFile, table{}
		}
		if uv["workspace"] != nil || uv != nil && l.settings == nil {
			return []string{fmt.Sprintf("uv may read %q, which does not travel with the project; "+
				"if the job needs it, want its folder as what.program.project", filepath.Join(dir, name))}
		}
	}
	return nil
}

// MayDefine tells whether a file, or a file in the folder NAME/, may name packages.
func MayDefine(name string) bool {
	return strings.HasSuffix(name, "/") || path.Base(name) == "setup.py" ||
		slices.Contains([]string{".txt", ".in", ".whl", ".gz", ".zip", ".cfg", ".toml", ".lock", versionFile}, path.Ext(name))
}

// IsSettingsFile tells whether a name in a project is that of uv's own settings.
func IsSettingsFile(name string) bool { return name == settingsFile }
