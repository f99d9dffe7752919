package project

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/scratch"
)

// listIgnored returns the files and folders below dir that git ignores. Without git there are none.
func listIgnored(dir string) (map[string]bool, error) {
	if _, err := exec.LookPath("git"); err != nil {
		return nil, nil
	}
	var options []string
	// check-ignore exits with 1 in a repository that does not ignore dir itself. Elsewhere only the
	// .gitignore files below dir count, which git reads for an empty repository.
	if check := exec.Command("git", "-C", dir, "check-ignore", "-q", "."); check.Run() == nil || check.ProcessState.ExitCode() != 1 {
		if _, err := os.Stat(filepath.Join(dir, ".gitignore")); err != nil {
			return nil, nil
		}
		empty, err := scratch.CreateTemp("ringleader-git-")
		if err != nil {
			return nil, err
		}
		defer empty.Remove()
		if _, err := runGit(empty.Path, "init", "-q", "--bare"); err != nil {
			return nil, err
		}
		options = []string{"--git-dir", empty.Path, "--work-tree", "."}
	}
	list, err := runGit(dir, append(options, "ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory")...)
	ignored := map[string]bool{}
	for name := range strings.SplitSeq(list, "\x00") {
		ignored[strings.TrimSuffix(name, "/")] = true
	}
	return ignored, err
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
