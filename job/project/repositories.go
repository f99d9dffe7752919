package project

import (
	"cmp"
	"crypto/sha1"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/job"
)

// repository is a git clone, or a folder that only has a .gitignore or an unreadable .git.
type repository struct {
	top     string // without links; empty: git has no say about these files
	isClone bool
	refusal error // why git does not open the clone, for which a standIn then answers
	failure error // why git cannot answer
}

// repositories asks git about a program's files, which may lie in several clones.
type repositories struct {
	own      *repository // of the program's file
	byFolder map[string]*repository
	real     map[string]string // folders without their links
	tracked  map[string]bool   // by own and its submodules
	blobs    map[string]string // the ids of tracked files' contents
	ignored  map[string]bool
	filtered map[string]bool // outside of an opened clone: with a filter, which may decrypt them
	withheld map[string]bool // see findWithheld
}

func newRepositories(main string) *repositories {
	r := &repositories{
		byFolder: map[string]*repository{}, real: map[string]string{},
		tracked: map[string]bool{}, ignored: map[string]bool{}, filtered: map[string]bool{},
		withheld: map[string]bool{}, blobs: map[string]string{},
	}
	r.own = r.findRepository(path.Dir(r.listWays(main)[0]))
	if !r.own.isClone {
		return r
	}
	var names []string
	names, r.own.refusal = r.readIndex(r.own.top)
	for _, name := range names {
		r.tracked[name] = true
	}
	return r
}

// readIndex returns the files that a clone tracks, and withholds those with a skip flag.
func (r *repositories) readIndex(top string) (names []string, _ error) {
	list, err := runGit(top, "ls-files", "-z", "-v", "--stage", "--recurse-submodules")
	for entry := range strings.SplitSeq(list, "\x00") {
		head, name, _ := strings.Cut(entry, "\t")
		fields := strings.Fields(head) // tag, mode, id and stage
		if len(fields) != 4 {
			continue
		}
		name = path.Join(top, name)
		names = append(names, name)
		r.blobs[name] = fields[2]
		// The tags of skip-worktree and assume-unchanged are S and the lower-case ones.
		if tag := fields[0]; tag == "S" || tag != strings.ToUpper(tag) {
			r.withheld[name] = true
		}
	}
	return names, err
}

// findWithheld prepares isWithheld for some files, with a call or two for each clone.
func (r *repositories) findWithheld(names []string) {
	asked := map[*repository][]string{}
	for _, name := range names {
		for _, way := range r.listWays(name) {
			if repo := r.findRepository(path.Dir(way)); repo.isClone && repo.refusal == nil {
				asked[repo] = append(asked[repo], way)
			}
		}
	}
	for repo, ways := range asked {
		err := findFiltered(r.withheld, repo.top, ways)
		if err == nil && repo != r.own { // such as that of an editable package
			_, err = r.readIndex(repo.top)
		}
		if err != nil {
			for _, way := range ways {
				r.withheld[way] = true
			}
		}
	}
}

// hasContent reports whether git's index has exactly these bytes for a file.
func (r *repositories) hasContent(name string, content []byte) bool {
	ways := r.listWays(name)
	blob := fmt.Appendf(nil, "blob %d\x00%s", len(content), content)
	id := r.blobs[ways[len(ways)-1]]
	return id == fmt.Sprintf("%x", sha1.Sum(blob)) || id == fmt.Sprintf("%x", sha256.Sum256(blob))
}

// isWithheld reports whether git may not get a file's content as it is on disk, because the file
// has a skip flag or a filter that may encrypt it. People keep their keys in such files.
func (r *repositories) isWithheld(name string) bool {
	return slices.ContainsFunc(r.listWays(name), func(way string) bool { return r.withheld[way] })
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
		_, unreadable := findCommonGitDir(folder) // as in a work tree without its clone
		found = &repository{top: folder, isClone: unreadable == nil}
	} else if folder != path.Dir(folder) {
		found = r.findRepository(path.Dir(folder))
	}
	if found.top == "" && has(".gitignore") {
		found = &repository{top: folder}
	}
	r.byFolder[folder] = found
	return found
}

// applyRules prepares mayIgnore and mayHideSecret for some files, with a few calls for each
// repository.
func (r *repositories) applyRules(names []string) {
	asked := map[*repository][]string{}
	for _, name := range names {
		for _, way := range r.listWays(name) {
			if repo := r.findRepository(path.Dir(way)); repo.top != "" && !r.tracked[way] {
				asked[repo] = append(asked[repo], way)
			}
		}
	}
	for repo, ways := range asked {
		if repo.isClone && repo.refusal == nil {
			repo.refusal = r.findIgnored(repo.top, ways)
		}
		if !repo.isClone || repo.refusal != nil {
			repo.failure = r.askStandIn(repo, ways)
		}
	}
}

// askStandIn applies the rules of a folder that git does not open as a repository.
func (r *repositories) askStandIn(repo *repository, names []string) error {
	s, err := openStandIn()
	if err != nil {
		return err
	}
	defer s.close()
	if repo.isClone {
		if err := s.copyRules(repo.top); err != nil {
			return cmp.Or(repo.refusal, err)
		}
	}
	if err := findFiltered(r.filtered, repo.top, names, s.listOptions(repo.top)...); err != nil {
		return err
	}
	return r.findIgnored(repo.top, names, s.listOptions(repo.top)...)
}

func (r *repositories) findIgnored(top string, names []string, options ...string) error {
	list, err := feedGit(top, strings.Join(names, "\x00"), append(options, "check-ignore", "-z", "--stdin")...)
	if hasExitCode(err, 1) {
		return nil // none is ignored
	}
	for name := range strings.SplitSeq(list, "\x00") {
		r.ignored[name] = true
	}
	return err
}

// findFiltered adds the files with a filter other than those for large files to a set.
func findFiltered(filtered map[string]bool, top string, names []string, options ...string) error {
	list, err := feedGit(top, strings.Join(names, "\x00"), append(options, "check-attr", "-z", "--stdin", "filter")...)
	for entry := range slices.Chunk(strings.Split(list, "\x00"), 3) { // path, attribute and value
		if len(entry) == 3 && !slices.Contains([]string{"unspecified", "unset", "lfs", "annex"}, entry[2]) {
			filtered[entry[0]] = true
		}
	}
	return err
}

// listTrackedBelow returns the files of the program's repository in a folder and its subfolders.
func (r *repositories) listTrackedBelow(folder string) (names []string) {
	real := resolveLinks(folder)
	for name, isTracked := range r.tracked {
		if isTracked && isBelow(name, real) {
			names = append(names, path.Join(folder, name[len(real):]))
		}
	}
	return names
}

// isTracked reports whether the program's repository has the content behind a path.
func (r *repositories) isTracked(name string) bool {
	ways := r.listWays(name)
	return r.tracked[ways[len(ways)-1]]
}

func (r *repositories) selectTracked(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !r.isTracked(name) })
}

// mayHideSecret is true for a file whose rules are unknown, or that a filter may have decrypted.
func (r *repositories) mayHideSecret(name string) bool {
	return r.own.failure != nil || slices.ContainsFunc(r.listWays(name), func(way string) bool {
		return r.filtered[way] || r.findRepository(path.Dir(way)).failure != nil
	})
}

func (r *repositories) mayIgnore(name string) bool {
	return r.mayHideSecret(name) || slices.ContainsFunc(r.listWays(name), func(way string) bool { return r.ignored[way] })
}

// findFailure returns the first line of an error of git, or nil.
func (r *repositories) findFailure() error {
	for _, folder := range slices.Sorted(maps.Keys(r.byFolder)) {
		if err := r.byFolder[folder].failure; err != nil {
			return errors.New(summarizeFailure(err))
		}
	}
	return nil
}

// findRefused returns a clone for which a standIn has answered, or nil.
func (r *repositories) findRefused() *repository {
	for _, folder := range slices.Sorted(maps.Keys(r.byFolder)) {
		if repo := r.byFolder[folder]; repo.refusal != nil && repo.failure == nil {
			return repo
		}
	}
	return nil
}

func summarizeFailure(err error) string {
	if errors.Is(err, exec.ErrNotFound) {
		return "this machine has no git"
	}
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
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

// readState returns the commit of the program's repository, or "". It is dirty if one of the job's
// files is edited, or not tracked yet. Git is asked about no others, since it may read them whole.
func (r *repositories) readState(used []string) (commit string, isDirty bool) {
	if !r.own.isClone || r.own.refusal != nil {
		return "", false
	}
	commit, err := runGit(r.own.top, "rev-parse", "--verify", "HEAD")
	if err != nil {
		return "", false
	}
	commit = strings.TrimSpace(commit)
	asked := map[string]map[string]bool{} // paths, by the top of their clone
	for _, name := range used {
		ways := r.listWays(name)
		if isBelow(ways[0], r.own.top) && !r.isTracked(name) {
			return commit, true
		}
		for _, way := range ways {
			r.addQuestions(asked, way)
		}
	}
	for top, names := range asked {
		for some := range slices.Chunk(slices.Sorted(maps.Keys(names)), maxArguments) {
			status := []string{"--no-optional-locks", "--literal-pathspecs", "status", "--porcelain", "--untracked-files=no", "--ignore-submodules=dirty", "--"}
			edits, err := runGit(top, append(status, some...)...)
			if err != nil {
				return "", false
			}
			if edits != "" {
				return commit, true
			}
		}
	}
	return commit, false
}

// maxArguments is how many paths a command line of git gets.
const maxArguments = 500

// addQuestions notes in asked, by clone, which paths to ask git about: the tracked file in its own
// clone, and each submodule around it in the enclosing clone, which knows its expected commit.
func (r *repositories) addQuestions(asked map[string]map[string]bool, name string) {
	if !r.tracked[name] {
		return
	}
	for name != r.own.top {
		top := r.findRepository(path.Dir(name)).top
		if asked[top] == nil {
			asked[top] = map[string]bool{}
		}
		asked[top][name] = true
		name = top
	}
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
