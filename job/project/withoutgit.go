package project

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/git-pkgs/gitignore"
)

// readWithoutGit is readRepository for a machine that lacks git, as many containers do. It cannot
// know which files are tracked, so a rule also holds for a file that was added by force.
func (l *ignoreList) readWithoutGit(folder string) error {
	dir, err := filepath.Abs(filepath.Join(l.dir, folder))
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		return err
	}
	rules, start := readRules(cmp.Or(findClone(dir), dir), dir)
	if start != "." && rules.MatchPath(start, true) { // as in a home folder that is a clone
		rules, start = readRules(dir, dir)
	}
	return fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return nil // the selection reports an unreadable folder if it needs that one
		}
		isIgnored := rules.MatchPath(path.Join(start, name), entry.IsDir())
		if isIgnored {
			l.names[path.Join(folder, name)] = true
		}
		if !entry.IsDir() {
			return nil
		}
		if _, err := os.Lstat(filepath.Join(dir, name, ".git")); err == nil || isIgnored || entry.Name() == ".git" {
			return fs.SkipDir
		}
		rules.AddFromFile(filepath.Join(dir, name, ".gitignore"), path.Join(start, name))
		return nil
	})
}

// readRules returns the rules from the top of a clone down to dir, and the path of dir in it.
func readRules(top, dir string) (rules *gitignore.Matcher, start string) {
	rules = gitignore.New(top)
	start, _ = filepath.Rel(top, dir) // both are absolute
	if start == "." {
		return rules, start
	}
	var folder string
	for part := range strings.SplitSeq(start, "/") {
		folder = path.Join(folder, part)
		rules.AddFromFile(filepath.Join(top, folder, ".gitignore"), folder)
	}
	return rules, start
}
