package project

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/job/project/pyenv"
)

// addEnvironment adds the files that uv reads. Local wheels and the data of local packages get a
// note if they do not fit, since a program may not need them.
//
// uv's own settings are where users keep the login of an index, so an ignored one needs their
// consent. Lock files are often ignored too, but uv writes no login into them.
func (s *selection) addEnvironment(l *pyenv.Layout) error {
	s.notes = append(s.notes, l.Notes...)
	for _, name := range l.Files {
		if s.found[name] == nil && !slices.Contains(l.Named, name) {
			if pyenv.IsSettingsFile(name) && s.ignored.has(name) {
				return fmt.Errorf("uv reads %s, but git ignores it, and all who can read the job would get it; "+
					"want it in what.program.include, and any password of an index in how.secrets instead", name)
			}
			s.kinds[name] = found
		}
		if err := s.addFile(name); err != nil {
			return err
		}
	}
	for _, top := range l.Archives {
		s.addIfPossible(top, found, func(name string) bool { return name == top || pyenv.IsIndexFile(name) })
	}
	for _, p := range l.Packages {
		if s.ignored.has(p.Dir) && !slices.ContainsFunc(slices.Collect(maps.Keys(s.found)), func(name string) bool {
			return strings.HasPrefix(name, p.Dir+"/") && s.kinds[name] == code
		}) {
			s.notes = append(s.notes, fmt.Sprintf("git ignores the local package %q, so it does not travel; want it in what.program.include", p.Dir))
		}
		isKept := func(name string) bool { return !s.ignored.has(name) }
		for _, top := range p.Documents {
			s.addIfPossible(top, document, isKept)
		}
		for _, top := range p.Sources {
			s.addIfPossible(top, found, isKept)
		}
	}
	return nil
}

// addIfPossible adds a file, or the chosen files in a folder: all of them or none.
func (s *selection) addIfPossible(top string, k kind, isChosen func(name string) bool) {
	more := selection{fsys: s.fsys, found: map[string]fs.FileInfo{}}
	enter := func(dir string) bool { return !s.ignored.has(dir) || s.ignored.has(top) && isChosen(top) }
	err := s.walk(top, enter, func(name string, entry fs.DirEntry) error {
		if s.found[name] != nil || !isChosen(name) {
			return nil
		}
		if info, err := fs.Stat(s.fsys, name); entry.Type() == fs.ModeSymlink && (err != nil || info.IsDir()) {
			return nil // addModules has named it
		}
		return more.addFile(name)
	})
	if err == nil && len(more.found) > 0 {
		_, before := s.findLargest(fs.FileInfo.Size)
		if _, size := more.findLargest(fs.FileInfo.Size); before+size > MaxBytes || len(s.found)+len(more.found) > MaxFiles {
			err = errors.New("the project would be too large; " + leaveOut)
		}
	}
	if err != nil {
		s.notes = append(s.notes, fmt.Sprintf("only the Python files of %q travel: %v", top, err))
		return
	}
	for name, info := range more.found {
		s.found[name], s.kinds[name] = info, k
	}
}

// importLine matches the module after "from", if any, and the names after "import".
var importLine = regexp.MustCompile(`(?m)^[ \t]*(?:from[ \t]+([\w.]+)[ \t]+)?import[ \t]+(\([^)]*\)|[\w., \t*]+)`)

// noteImports names the modules that the project imports, and that stay because git ignores them.
func (s *selection) noteImports(p *Project, l *pyenv.Layout) (notes []string) {
	if s.ignored == nil {
		return nil
	}
	roots := []string{".", "src", path.Dir(p.main)}
	for _, local := range l.Packages {
		roots = append(roots, local.Dir, path.Join(local.Dir, "src"))
	}
	importers := map[string]string{} // by module
	for _, name := range p.listNames() {
		if path.Ext(name) != ".py" {
			continue
		}
		for _, module := range listImports(name, string(p.files[name].content), roots) {
			if s.ignored.has(module+".py") || s.ignored.has(module+"/__init__.py") {
				importers[module] = cmp.Or(importers[module], name)
			}
		}
	}
	const maxNotes = 5
	for _, module := range slices.Sorted(maps.Keys(importers)) {
		for _, name := range []string{module + ".py", module + "/__init__.py"} {
			if _, err := fs.Stat(s.fsys, name); err == nil && s.found[name] == nil && len(notes) < maxNotes {
				notes = append(notes, fmt.Sprintf("%q imports %q, which stays because git ignores it; "+
					"if the job needs it, want it in what.program.include", importers[module], name))
			}
		}
	}
	return notes
}

// listImports returns the paths, without ".py", that the import statements of a module may mean.
func listImports(name, text string, roots []string) (modules []string) {
	for _, statement := range importLine.FindAllStringSubmatch(text, -1) {
		from, starts := strings.TrimLeft(statement[1], "."), roots
		if level := len(statement[1]) - len(from); level > 0 {
			starts = []string{path.Join(name, strings.Repeat("../", level))}
		}
		for item := range strings.SplitSeq(strings.Trim(statement[2], "()"), ",") {
			imported, _, _ := strings.Cut(strings.TrimSpace(item), " ")
			for _, start := range starts {
				for module := path.Join(start, strings.ReplaceAll(from+"/"+imported, ".", "/")); module != start && fs.ValidPath(module); module = path.Dir(module) {
					modules = append(modules, module)
				}
			}
		}
	}
	return modules
}
