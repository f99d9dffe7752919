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

// ExplainFailure names what has stayed behind if a job has failed for a missing module or file, and
// else returns "". It prefers the files and folders whose names are words of the reason.
func (p *Project) ExplainFailure(reason string) string {
	at := lacksFile.FindStringIndex(reason)
	if at == nil || len(p.Left) == 0 {
		return ""
	}
	cause, _, _ := strings.Cut(reason[at[0]:], ";") // advice follows
	words := strings.FieldsFunc(cause, func(r rune) bool { return strings.ContainsRune(` '"./:,()`, r) })
	var all, named []string
	for _, l := range p.Left {
		all = append(all, l.Name)
		if stem, _, _ := strings.Cut(path.Base(l.Name), "."); slices.Contains(words, stem) {
			named = append(named, l.Name)
		}
	}
	if named == nil {
		named = all
	}
	return "the project has travelled without " + printable.QuoteNames(named) +
		"; what.program.include adds files, also those that git ignores"
}
