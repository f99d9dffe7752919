package project

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/scratch"
)

// ignoreList has the files and folders of a project that git ignores. A nil list has none.
type ignoreList struct {
	dir   string // of the project
	names map[string]bool
	notes []string
}

// has tells whether git ignores a name, or a folder above it.
func (l *ignoreList) has(name string) bool {
	return l != nil && name != "." && (l.names[name] || l.has(path.Dir(name)))
}

// readRepository adds what git ignores below a folder of the project. git does not look into a
// submodule or a nested clone, so each needs its own call.
func (l *ignoreList) readRepository(folder string) error {
	dir := filepath.Join(l.dir, folder)
	if _, err := exec.LookPath("git"); err != nil {
		if _, err := os.Stat(filepath.Join(dir, ".gitignore")); err == nil && folder == "." {
			l.notes = append(l.notes, "this machine has no git, so Python files that .gitignore names travel too")
		}
		return nil
	}
	var options []string
	// check-ignore exits with 1 in a repository that does not ignore dir itself. Elsewhere only the
	// .gitignore files below dir count, which git reads for an empty repository.
	if check := exec.Command("git", "-C", dir, "check-ignore", "-q", "."); check.Run() == nil || check.ProcessState.ExitCode() != 1 {
		empty, err := scratch.CreateTemp("ringleader-git-")
		if err != nil {
			return err
		}
		defer empty.Remove()
		if _, err := runGit(empty.Path, "init", "-q", "--bare"); err != nil {
			return err
		}
		options = []string{"--git-dir", empty.Path, "--work-tree", "."}
	}
	list, err := runGit(dir, append(options, "ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory")...)
	for name := range strings.SplitSeq(list, "\x00") {
		l.names[path.Join(folder, name)] = name != ""
	}
	return err
}

func runGit(dir string, args ...string) (string, error) {
	cmd := exec.Command("git", append([]string{"-C", dir}, args...)...)
	var complaint bytes.Buffer
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("ask git what it ignores: %w: %s", err, bytes.TrimSpace(complaint.Bytes()))
	}
	return string(out), nil
}
