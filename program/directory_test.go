package program

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/job"
)

func TestProgramReturnsFromAFolderThatItMayNotWrite(t *testing.T) {
	opened := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(opened, "rows.npy"), nil, 0o644))
	for prefix, moves := range map[string]bool{
		"": true,
		// Permissions do not stop root, so the program raises the error itself.
		"import os\nif os.path.exists('rows.npy'): raise OSError(13, os.strerror(13), 'train.log')\n": false,
	} {
		o := optionsFor(pythontest.NumPy(t), prefix+regression)
		o.Files.Folders = job.NewWorkingFolders(opened, []string{"rows.npy"})
		if p := open(t, o); (p.moved != "") != moves {
			t.Errorf("after %q: note %q, expected a move: %v", prefix, p.moved, moves)
		}
	}
}
