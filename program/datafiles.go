package program

import (
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// listDataFiles returns the data files that a store may record: those that are among the job's
// stored files, or the others.
func (p *Program) listDataFiles(areStored bool) (files []checkpoints.DataFile) {
	w := &p.options.What.Program
	for _, f := range p.DataFiles {
		// Each worker unpacks an uploaded project anew, and the job covers its content.
		isUploaded := w.Archive != "" && strings.HasPrefix(f.Path, w.Project+"/")
		// Files has the same paths, but with secrets hidden.
		hasSecret := !slices.Contains(p.Files, f.Path)
		if !isUploaded && !hasSecret && slices.Contains(p.served, f.Path) == areStored {
			files = append(files, f)
		}
	}
	return files
}
