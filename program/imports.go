package program

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
)

// Import is a package that a program imports from outside of its folder.
type Import = project.Import

// compareImports refuses a program that imports other code than it did where the job was submitted.
// A difference in what only its installed packages import, and a package that this machine lacks,
// get a note: most of those compute nothing.
func (p *Program) compareImports(w *job.What) error {
	file, submitted := filepath.Base(w.Program.File), project.ReadImports(w.Program.Files)
	for _, name := range slices.Sorted(maps.Keys(submitted)) {
		there, here := submitted[name], p.Imports[name]
		if here.Hash == "" {
			here, there.Direct = p.findRenamed(name, submitted), false
		}
		switch name = printable.Escape(name); {
		case here.Equal(there):
		case here.Hash == "":
			p.note(fmt.Sprintf("%s: a worker lacks the package %s, which the program could import where the job was submitted; "+
				"install it on all workers, or set what.program.environment", file, name))
		case there.Direct && w.Mixed != "allow":
			return fmt.Errorf("%s: the package %s has other code on this worker than where the job was submitted; "+
				"want the same version on all workers, job submit --open-on-worker, or what.program.environment", file, name)
		default:
			p.note(fmt.Sprintf("%s: the package %s has other code on a worker than where the job was submitted; "+
				"the result may depend on the workers if it computes, so install the same version on all, or set what.program.environment", file, name))
		}
	}
	return nil
}

// findRenamed looks for a submitted module among those that this process has loaded from other
// files. A library may generate a module, and write it to a file with a random name.
func (p *Program) findRenamed(name string, submitted map[string]Import) (found Import) {
	module, _, _ := strings.Cut(name, " (")
	for other, here := range p.Imports {
		switch _, isSubmitted := submitted[other]; {
		case isSubmitted:
		case here.Equal(submitted[name]):
			return here
		case strings.HasPrefix(other, module+" ("):
			found = here
		}
	}
	return found
}

// note adds a note to the job's history.
func (p *Program) note(text string) {
	if p.options.Note != nil {
		p.options.Note(text)
	}
}

func (p *Program) warn(message string, attributes ...any) {
	if p.options.Log != nil {
		p.options.Log.Warn(message, attributes...)
	}
}
