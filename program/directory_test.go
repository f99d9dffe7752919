package program

import (
	"os"
	"path/filepath"
	"strings"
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
		p := open(t, o)
		if strings.Contains(p.moved, opened) != moves || (p.moved == returnedNote) == moves {
			t.Errorf("after %q: note %q, expected a move: %v", prefix, p.moved, moves)
		}
	}
}

// A program that would create a missing file with default content must read the submitter's.
func TestProgramMovesToAReadOnlyFolderBeforeItCreatesAFile(t *testing.T) {
	const readScale = `
import os
if not os.path.exists("scale.txt"):
    with open("scale.txt", "w") as f: f.write("default")
assert open("scale.txt").read() == "submitted"
`
	opened, usual := makeSharedFolder(t), makeSharedFolder(t)
	noError(t, os.WriteFile(filepath.Join(opened, "scale.txt"), []byte("submitted"), 0o644))
	noError(t, os.Chmod(opened, 0o555))
	o := optionsFor(pythontest.NumPy(t), readScale+regression)
	if os.Getuid() == 0 { // permissions do not stop root
		o.Python, o.User = pythontest.NumPyFor(t, 65534), "nobody"
	}
	o.What.Program.Directory = usual
	o.Files.Folders = job.NewWorkingFolders(opened, []string{"scale.txt"})
	open(t, o)
	if left, err := os.ReadDir(usual); err != nil || len(left) > 0 {
		t.Errorf("the usual folder has %v (%v), expected nothing", left, err)
	}
}

// makeSharedFolder is like t.TempDir, but every user can reach and write the folder.
func makeSharedFolder(t *testing.T) string {
	t.Helper()
	folder, err := os.MkdirTemp("", "shared")
	noError(t, err)
	noError(t, os.Chmod(folder, 0o777))
	t.Cleanup(func() {
		noError(t, os.Chmod(folder, 0o700))
		noError(t, os.RemoveAll(folder))
	})
	return folder
}
