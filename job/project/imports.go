package project

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// After the program's own files, job.Program.Files has a line for each package that the program
// imports from elsewhere. Its name begins with a slash, as that of no file does. Earlier versions
// pass over names that they do not know.
const (
	directPrefix   = "/import/"
	indirectPrefix = "/indirect/"
)

// Import is a package that a program imports from outside of its folder.
type Import struct {
	Hash   string `json:"hash"`   // of its code, in hex; empty: the machine has no such package
	Direct bool   `json:"direct"` // the program imports it, and not only an installed package
}

// Equal tells whether two imports have the same code.
func (a Import) Equal(b Import) bool {
	return a.Hash[:min(len(a.Hash), hashDigits)] == b.Hash[:min(len(b.Hash), hashDigits)]
}

// WithImports returns the text of job.Program.Files with other imports, which may be nil. Of too
// many imports, it leaves out indirect ones first.
func WithImports(files string, imports map[string]Import) string {
	var own, direct, indirect []string
	for line := range strings.Lines(files) {
		if _, name, _ := strings.Cut(line, " "); !strings.HasPrefix(name, "/") {
			own = append(own, line)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(imports)) {
		if i := imports[name]; i.Direct {
			direct = append(direct, fmt.Sprintf("%.*s %s%s\n", hashDigits, i.Hash, directPrefix, name))
		} else {
			indirect = append(indirect, fmt.Sprintf("%.*s %s%s\n", hashDigits, i.Hash, indirectPrefix, name))
		}
	}
	lines := append(direct, indirect...)
	return strings.Join(append(own, lines[:min(len(lines), maxHashes)]...), "")
}

// ReadImports returns the imports in the text of job.Program.Files, by name.
func ReadImports(files string) map[string]Import {
	imports := map[string]Import{}
	for path, hash := range ReadHashes(files) {
		if name, found := strings.CutPrefix(path, directPrefix); found {
			imports[name] = Import{hash, true}
		} else if name, found := strings.CutPrefix(path, indirectPrefix); found {
			imports[name] = Import{hash, false}
		}
	}
	return imports
}
