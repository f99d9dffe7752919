package project

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// Left is a file or a folder that does not travel.
type Left struct {
	Name    string
	Ignored bool // by git
}

// listLeft returns the value of Project.Left. It reads only folders from which something travels.
func (s *selection) listLeft() (left []Left) {
	travels := map[string]bool{}
	for name := range s.found {
		for ; name != "."; name = path.Dir(name) {
			travels[name] = true
		}
	}
	enter := func(dir string) bool {
		if !travels[dir] && !s.isEnvironment(dir) {
			left = append(left, Left{dir + "/", s.ignored.has(dir)})
		}
		return travels[dir]
	}
	_ = s.walk(".", enter, func(name string, _ fs.DirEntry) error { // the selection has read them
		if !travels[name] {
			left = append(left, Left{name, s.ignored.has(name)})
		}
		return nil
	})
	return left
}

// lacksFile matches the words of Python and of the system for a missing module, library or file.
var lacksFile = regexp.MustCompile(`ModuleNotFoundError|ImportError|FileNotFoundError|No such file or directory`)

// quotedName matches a module or a path as Python's exceptions quote it.
var quotedName = regexp.MustCompile(` '([^']+)'`)

// ExplainFailure names what has stayed behind if a job has failed for a missing module or file, and
// else returns "". It prefers the files and folders that the exception names.
func (p *Project) ExplainFailure(reason string) string {
	at := lacksFile.FindStringIndex(reason)
	if at == nil || len(p.Left) == 0 {
		return ""
	}
	cause := reason[at[0]:]
	var words, all, named []string
	for _, quoted := range quotedName.FindAllStringSubmatch(cause, -1) {
		words = append(words, strings.FieldsFunc(quoted[1], func(r rune) bool { return r == '.' || r == '/' })...)
	}
	for _, l := range p.Left {
		all = append(all, l.Name)
		stem, _, hasExtension := strings.Cut(path.Base(l.Name), ".")
		if slices.Contains(words, stem) || hasExtension && strings.Contains(cause, path.Base(l.Name)) {
			named = append(named, l.Name)
		}
	}
	if named == nil {
		named = all
	}
	return "the project has travelled without " + printable.QuoteNames(named) +
		"; what.program.include adds files, also those that git ignores"
}
