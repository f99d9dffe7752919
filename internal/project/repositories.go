package project

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/job"
)

// repository is a git clone, or a folder that only has a .gitignore.
type repository struct {
	top     string // without links; empty: git has no say about these files
	isClone bool
	failure error // why git cannot answer
}

// repositories asks git about a program's files, which may lie in several clones.
type repositories struct {
	own      *repository // of the program's file
	byFolder map[string]*repository
	real     map[string]string // folders without their links
	tracked  map[string]bool   // by own and its submodules
	ignored  map[string]bool
}

func newRepositories(main string) *repositories {
	r := &repositories{byFolder: map[string]*repository{}, real: map[string]string{}, tracked: map[string]bool{}, ignored: map[string]bool{}}
	r.own = r.findRepository(path.Dir(r.listWays(main)[0]))
	if !r.own.isClone {
		return r
	}
	var list string
	list, r.own.failure = runGit(r.own.top, "ls-files", "-z", "--recurse-submodules")
	for name := range strings.SplitSeq(list, "\x00") {
		r.tracked[path.Join(r.own.top, name)] = name != ""
	}
	return r
}

// resolveLinks returns a path without links, or the path itself if it leads nowhere.
func resolveLinks(name string) string {
	if real, err := filepath.EvalSymlinks(name); err == nil {
		return real
	}
	return name
}

// listWays returns the path of a file as git knows it. If the file is a link, its target follows.
func (r *repositories) listWays(name string) []string {
	folder := path.Dir(name)
	if r.real[folder] == "" {
		r.real[folder] = resolveLinks(folder)
	}
	name = path.Join(r.real[folder], path.Base(name))
	if _, err := os.Readlink(name); err == nil {
		return []string{name, resolveLinks(name)}
	}
	return []string{name}
}

// findRepository returns the innermost clone around a folder, or else the outermost folder with a
// .gitignore.
func (r *repositories) findRepository(folder string) *repository {
	if known := r.byFolder[folder]; known != nil {
		return known
	}
	has := func(name string) bool {
		_, err := os.Lstat(path.Join(folder, name))
		return err == nil
	}
	found := &repository{}
	if has(".git") {
		found = &repository{top: folder, isClone: true}
	} else if folder != path.Dir(folder) {
		found = r.findRepository(path.Dir(folder))
	}
	if found.top == "" && has(".gitignore") {
		found = &repository{top: folder}
	}
	r.byFolder[folder] = found
	return found
}

// findIgnored prepares mayIgnore and canAnswer for some files, with one call for each repository.
func (r *repositories) findIgnored(names []string) {
	asked := map[*repository][]string{}
	for _, name := range names {
		for _, way := range r.listWays(name) {
			if repo := r.findRepository(path.Dir(way)); repo.top != "" && repo.failure == nil && !r.tracked[way] {
				asked[repo] = append(asked[repo], way)
			}
		}
	}
	for repo, ways := range asked {
		var list string
		list, repo.failure = repo.checkIgnored(ways)
		for name := range strings.SplitSeq(list, "\x00") {
			r.ignored[name] = true
		}
	}
}

func (r *repository) checkIgnored(names []string) (list string, _ error) {
	var options []string
	if !r.isClone { // git reads the .gitignore files for an empty repository
		empty, err := scratch.CreateTemp("ringleader-git-")
		if err != nil {
			return "", err
		}
		defer empty.Remove()
		if _, err := runGit(empty.Path, "init", "-q", "--bare"); err != nil {
			return "", err
		}
		options = []string{"--git-dir", empty.Path, "--work-tree", r.top}
	}
	list, err := feedGit(r.top, strings.Join(names, "\x00"), append(options, "check-ignore", "-z", "--stdin")...)
	if exit, ended := errors.AsType[*exec.ExitError](err); ended && exit.ExitCode() == 1 {
		return "", nil // none is ignored
	}
	return list, err
}

// isTracked reports whether the program's repository has the content behind a path.
func (r *repositories) isTracked(name string) bool {
	ways := r.listWays(name)
	return r.tracked[ways[len(ways)-1]]
}

// canAnswer is false if a file may be ignored without git being able to tell.
func (r *repositories) canAnswer(name string) bool {
	return r.own.failure == nil && !slices.ContainsFunc(r.listWays(name), func(way string) bool {
		return r.findRepository(path.Dir(way)).failure != nil
	})
}

func (r *repositories) mayIgnore(name string) bool {
	return !r.canAnswer(name) || slices.ContainsFunc(r.listWays(name), func(way string) bool { return r.ignored[way] })
}

// findFailure returns the first line of an error of git, or nil.
func (r *repositories) findFailure() error {
	for _, folder := range slices.Sorted(maps.Keys(r.byFolder)) {
		if err := r.byFolder[folder].failure; errors.Is(err, exec.ErrNotFound) {
			return errors.New("this machine has no git")
		} else if err != nil {
			line, _, _ := strings.Cut(err.Error(), "\n")
			return errors.New(line)
		}
	}
	return nil
}

// listMarkers returns the tracked files that are hidden and blank, the outermost ones first.
func (r *repositories) listMarkers() (names []string) {
	for name, isTracked := range r.tracked {
		if !isTracked || !strings.HasPrefix(path.Base(name), ".") || path.Base(name) == indexName {
			continue
		}
		if info, err := os.Lstat(name); err == nil && info.Mode().IsRegular() && info.Size() <= maxRead && isBlank(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	slices.SortStableFunc(names, func(a, b string) int { return strings.Count(a, "/") - strings.Count(b, "/") })
	return names[:min(len(names), maxMarkers)]
}

// isBlank reports whether a file has nothing but comments, as many a .project-root does.
func isBlank(name string) bool {
	content, err := os.ReadFile(name)
	for line := range strings.Lines(string(content)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			return false
		}
	}
	return err == nil
}

// readState returns the commit of the program's repository, or "". The tree is dirty if a tracked
// file is edited, or if one of the job's files is not tracked yet.
func (r *repositories) readState(used []string) (commit string, isDirty bool) {
	if !r.own.isClone || r.own.failure != nil {
		return "", false
	}
	commit, errCommit := runGit(r.own.top, "rev-parse", "--verify", "HEAD")
	edits, errEdits := runGit(r.own.top, "--no-optional-locks", "status", "--porcelain", "--untracked-files=no")
	if errCommit != nil || errEdits != nil {
		return "", false
	}
	isUntracked := func(name string) bool { return isBelow(r.listWays(name)[0], r.own.top) && !r.isTracked(name) }
	return strings.TrimSpace(commit), edits != "" || slices.ContainsFunc(used, isUntracked)
}

// ReadGitState returns a record with only the git state of a program that has no Copy. selected
// is its project, or nil.
func ReadGitState(program job.Program, selected *Project) (record job.StoredFiles) {
	used := []string{program.File}
	if selected != nil {
		for name := range selected.files {
			used = append(used, path.Join(program.Project, name))
		}
	}
	record.Commit, record.Dirty = newRepositories(program.File).readState(used)
	return record
}
