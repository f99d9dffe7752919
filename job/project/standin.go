package project

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/scratch"
)

// standIn is an empty repository with which git applies the .gitignore and .gitattributes files of
// a folder that it does not open: one that is no clone, or a clone of another user.
//
// Git refuses such a clone because its configuration can name commands. So the stand-in takes over
// only lists of patterns, and safe.directory stays as it is.
type standIn struct {
	dir      *scratch.Dir
	settings []string // options of git
}

func openStandIn() (*standIn, error) {
	dir, err := scratch.CreateTemp("ringleader-git-")
	if err != nil {
		return nil, err
	}
	s := &standIn{dir: dir}
	if _, err := runGit(dir.Path, "init", "-q", "--bare"); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *standIn) close() {
	_ = s.dir.Remove() // the next folder's creation removes what stays
}

// listOptions returns the options with which git takes a folder for the stand-in's work tree.
func (s *standIn) listOptions(top string) []string {
	return slices.Concat(s.settings, []string{"--git-dir", s.dir.Path, "--work-tree", top})
}

// copyRules takes over the patterns that a clone keeps outside of its work tree.
func (s *standIn) copyRules(top string) error {
	common, err := findCommonGitDir(top)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(s.dir.Path, "info"), 0o700); err != nil {
		return err
	}
	for _, name := range []string{"info/exclude", "info/attributes"} {
		patterns, err := os.ReadFile(filepath.Join(common, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := cmp.Or(err, os.WriteFile(filepath.Join(s.dir.Path, name), patterns, 0o600)); err != nil {
			return err
		}
	}
	for _, key := range []string{"core.excludesFile", "core.attributesFile", "core.ignoreCase"} {
		value, err := runGit(s.dir.Path, "config", "--file", filepath.Join(common, "config"), "--includes", "--get", key)
		if hasExitCode(err, 1) {
			continue // it is not set
		} else if err != nil {
			return err
		}
		s.settings = append(s.settings, "-c", key+"="+strings.TrimSuffix(value, "\n"))
	}
	return nil
}

// findCommonGitDir returns the folder with a clone's configuration. In a submodule and in a linked
// work tree, .git is a file that leads there: see gitrepository-layout(5).
func findCommonGitDir(top string) (string, error) {
	follow := func(from, text string) string {
		if text = strings.TrimSpace(text); filepath.IsAbs(text) {
			return text
		}
		return filepath.Join(from, text)
	}
	dir := filepath.Join(top, ".git")
	if text, err := os.ReadFile(dir); err == nil {
		dir = follow(top, strings.TrimPrefix(string(text), "gitdir:"))
	}
	if text, err := os.ReadFile(filepath.Join(dir, "commondir")); err == nil {
		dir = follow(dir, string(text))
	}
	config, err := os.Open(filepath.Join(dir, "config"))
	if err != nil {
		return "", err
	}
	return dir, config.Close()
}
