package project

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project/pyenv"
)

// Collect reads the project of a program from its folder. The error names the field to change.
func Collect(program job.Program) (*Project, error) {
	root, err := os.OpenRoot(program.Project) // it follows no link that leaves the folder
	if err != nil {
		return nil, fmt.Errorf("what.program.project: %w", err)
	}
	defer root.Close()
	ignored := &ignoreList{dir: program.Project, names: map[string]bool{}}
	if err := ignored.readRepository("."); err != nil {
		return nil, fmt.Errorf("what.program.project: %w", err)
	}
	return selectFiles(root.FS(), program, ignored)
}

// selection finds the files of a project. It reads no content before it knows all sizes.
type selection struct {
	fsys  fs.FS
	found map[string]fs.FileInfo
	notes []string

	ignored *ignoreList     // nil for an upload
	kinds   map[string]kind // of the found files that are not code
}

// selectFiles returns the program's file, the Python files that are not ignored, the included
// files, and those of the environment.
func selectFiles(fsys fs.FS, program job.Program, ignored *ignoreList) (*Project, error) {
	main, err := filepath.Rel(program.Project, program.File)
	if err != nil {
		return nil, fmt.Errorf("what.program.file: %w", err)
	}
	s := selection{fsys: fsys, found: map[string]fs.FileInfo{}, ignored: ignored, kinds: map[string]kind{}}
	if err := s.addFile(main); err != nil {
		return nil, fmt.Errorf("what.program.file: %w", err)
	}
	for _, pattern := range program.Include.List() {
		if err := s.addIncluded(path.Clean(pattern)); err != nil {
			return nil, fmt.Errorf("what.program.include %q: %w", pattern, err)
		}
	}
	if err := s.addModules(); err != nil {
		return nil, fmt.Errorf("what.program.project %s: %w", program.Project, err)
	}
	layout, err := pyenv.ReadLayout(fsys, program)
	if err == nil {
		err = s.addEnvironment(layout)
	}
	if err != nil {
		return nil, fmt.Errorf("what.program.environment: %w", err)
	}
	if ignored != nil {
		s.notes = slices.Concat(s.notes, ignored.notes, layout.NoteParents(program.Project))
	}
	p, err := s.readFiles()
	if err != nil {
		return nil, fmt.Errorf("what.program.project %s: %w", program.Project, err)
	}
	p.main, p.Left = main, s.listLeft()
	p.Notes = append(p.Notes, s.noteImports(p, layout)...)
	return p, nil
}

func (s *selection) addFile(name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	info, err := fs.Stat(s.fsys, name)
	if target, linkErr := fs.ReadLink(s.fsys, name); linkErr == nil && (err != nil || !info.Mode().IsRegular()) {
		return fmt.Errorf("%s is a link to %s; want a copy, or a relative link to a file within the project's folder", name, target)
	}
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is no regular file; want one", name)
	}
	if s.found[name] = info; len(s.found) > MaxFiles {
		folder, _ := s.findLargest(func(fs.FileInfo) int64 { return 1 })
		return fmt.Errorf("the project has more than %d files, most of them in %s; want fewer: %s", MaxFiles, folder, leaveOut)
	}
	return nil
}

const leaveOut = "let git ignore what the job does not need, and keep data on the workers' disks"

// walk visits the files and links below a folder, without hidden ones and without environments.
// enter chooses the folders.
func (s *selection) walk(dir string, enter func(name string) bool, visit func(string, fs.DirEntry) error) error {
	return fs.WalkDir(s.fsys, dir, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != dir && (isHidden(name) || !enter(name) || s.isEnvironment(name)):
			return fs.SkipDir
		case entry.IsDir() || isHidden(name):
			return nil
		}
		return visit(name, entry)
	})
}

// isHidden tells whether a path has a part that never travels. Such files often hold credentials.
func isHidden(name string) bool {
	return slices.ContainsFunc(strings.Split(name, "/"), func(part string) bool {
		return strings.HasPrefix(part, ".") && part != "." || part == "__pycache__"
	})
}

// isEnvironment tells whether a folder has installed packages.
func (s *selection) isEnvironment(dir string) bool {
	_, venv := fs.Stat(s.fsys, dir+"/pyvenv.cfg")
	_, conda := fs.Stat(s.fsys, dir+"/conda-meta")
	return venv == nil || conda == nil || path.Base(dir) == "site-packages" || path.Base(dir) == "node_modules"
}

func (s *selection) addModules() error {
	var failed error
	enter := func(dir string) bool {
		if s.ignored.has(dir) || s.isEnvironment(dir) {
			return false
		}
		if _, err := fs.Lstat(s.fsys, dir+"/.git"); err == nil && s.ignored != nil {
			failed = cmp.Or(failed, s.ignored.readRepository(dir))
		}
		return failed == nil
	}
	err := s.walk(".", enter, func(name string, entry fs.DirEntry) error {
		switch {
		case s.ignored.has(name):
		case path.Ext(name) == ".py":
			return s.addFile(name)
		case entry.Type() == fs.ModeSymlink && s.found[name] == nil:
			if info, err := fs.Stat(s.fsys, name); err != nil || info.IsDir() {
				s.notes = append(s.notes, fmt.Sprintf("%q is a link, and does not travel with the project", name))
			}
		}
		return nil
	})
	return cmp.Or(failed, err)
}

// addIncluded adds the files that match a pattern, or that lie in a folder that matches it.
func (s *selection) addIncluded(pattern string) error {
	if !doublestar.ValidatePattern(pattern) {
		return errors.New("is no pattern; want a name, with *, **, ?, [a-z] or {a,b}")
	}
	if isHidden(pattern) {
		return errors.New("hidden files such as .env and .git never travel; want another name")
	}
	if pattern == "." {
		pattern = "**"
	}
	inside := pattern + "/**" // also matches the pattern itself
	depth := strings.Count(pattern, "/")
	enter := func(dir string) bool {
		return strings.Contains(pattern, "**") || strings.Count(dir, "/") < depth || doublestar.MatchUnvalidated(inside, dir)
	}
	matches := 0
	base, _ := doublestar.SplitPattern(pattern)
	err := s.walk(base, enter, func(name string, _ fs.DirEntry) error {
		if !doublestar.MatchUnvalidated(inside, name) {
			return nil
		}
		matches++
		return s.addFile(name)
	})
	if errors.Is(err, fs.ErrNotExist) || err == nil && matches == 0 {
		return errors.New("matches no file; want a name relative to the project's folder")
	}
	return err
}

// findLargest returns the file or folder at the top of the project that weighs most, and the weight
// of the project.
func (s *selection) findLargest(weigh func(fs.FileInfo) int64) (largest string, total int64) {
	weights := map[string]int64{}
	for name, info := range s.found {
		top, _, _ := strings.Cut(name, "/")
		weights[top] += weigh(info)
		total += weigh(info)
	}
	byWeight := func(a, b string) int { return cmp.Compare(weights[a], weights[b]) }
	return slices.MaxFunc(slices.Sorted(maps.Keys(weights)), byWeight), total
}

func (s *selection) readFiles() (*Project, error) {
	if largest, total := s.findLargest(fs.FileInfo.Size); total > MaxBytes {
		return nil, fmt.Errorf("the files have %d MiB, most of it in %s; want at most %d MiB: %s",
			(total+1<<20-1)>>20, largest, MaxBytes>>20, leaveOut)
	}
	p := &Project{files: map[string]file{}, Notes: s.notes, kinds: s.kinds}
	for name, info := range s.found {
		content, err := readFile(s.fsys, name, info.Size())
		if err != nil {
			return nil, err
		}
		p.files[name] = newFile(content, info.Mode())
	}
	return p, nil
}

// readFile reads a file whose size is known, and never more than that.
func readFile(fsys fs.FS, name string, size int64) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content := make([]byte, size)
	if _, err := io.ReadFull(f, content); err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	// A zip file compares its checksum at the end.
	if n, err := f.Read(make([]byte, 1)); n > 0 || !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read %s: %w", name, cmp.Or(err, errors.New("it has grown meanwhile")))
	}
	return content, nil
}
