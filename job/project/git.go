package project

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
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
	if _, err := exec.LookPath("git"); err != nil {
		return l.readWithoutGit(folder)
	}
	dir := filepath.Join(l.dir, folder)
	top := findClone(dir)
	var options []string
	if !seesFolder(dir) {
		s, err := openStandIn()
		if err != nil {
			return err
		}
		defer s.close()
		options = s.listOptions(".")
		if _, err := runGit(dir, "rev-parse"); err != nil && top != "" {
			// git refuses the clone. All of its rules count, unless they ignore dir itself.
			if err := s.copyRules(top); err != nil {
				l.notes = append(l.notes, fmt.Sprintf("git refuses %s, and only its .gitignore files count: %v", top, err))
			}
			if seesFolder(dir, s.listOptions(top)...) {
				options = s.listOptions(top)
			}
		}
	}
	list, err := runGit(dir, append(options, "ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory")...)
	for name := range strings.SplitSeq(list, "\x00") {
		l.names[path.Join(folder, name)] = name != ""
	}
	return err
}

// findClone returns the nearest folder at or above dir that has a .git, or "".
func findClone(dir string) string {
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	for ; err == nil; dir = filepath.Dir(dir) {
		if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
			return dir
		} else if dir == filepath.Dir(dir) {
			break
		}
	}
	return ""
}

// seesFolder tells whether git finds a repository that does not ignore dir itself.
func seesFolder(dir string, options ...string) bool {
	_, err := runGit(dir, append(options, "check-ignore", "-q", ".")...)
	if err == nil { // git says that the rule * ignores even the top of its clone
		prefix, err := runGit(dir, append(options, "rev-parse", "--show-prefix")...)
		return err == nil && prefix == "\n"
	}
	return hasExitCode(err, 1)
}

func hasExitCode(err error, code int) bool {
	exit, ended := errors.AsType[*exec.ExitError](err)
	return ended && exit.ExitCode() == code
}

// runGit runs git without the variables by which a hook names the repository of another folder.
func runGit(dir string, args ...string) (string, error) { return feedGit(dir, "", args...) }

// feedGit is runGit with a text on git's standard input.
func feedGit(dir, input string, args ...string) (string, error) {
	cmd := exec.Command("git", append([]string{"-C", dir}, args...)...)
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return name == "GIT_DIR" || name == "GIT_WORK_TREE" || name == "GIT_INDEX_FILE"
	})
	var complaint bytes.Buffer
	cmd.Stdin = strings.NewReader(input)
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("ask git what it ignores: %w: %s", err, bytes.TrimSpace(complaint.Bytes()))
	}
	return string(out), nil
}
