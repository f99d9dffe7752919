package sandbox

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// hiddenSet has the paths that a command must not reach. All paths are absolute, and only their
// last part may be a symbolic link.
type hiddenSet struct {
	paths   map[string]bool
	parents map[string]bool // the directories above paths, up to the root
	files   []string        // the paths that are regular files
	inodes  []fs.FileInfo   // of paths and parents, which hard links and bind mounts share
}

func newHiddenSet(paths []string) *hiddenSet {
	h := &hiddenSet{paths: map[string]bool{}, parents: map[string]bool{}}
	for _, path := range paths {
		if path == "" {
			continue
		}
		path, _ = filepath.Abs(path) // without a working directory, a relative path names nothing
		dir := resolve(filepath.Dir(path))
		h.add(filepath.Join(dir, filepath.Base(path))) // a command must not replace a link
		h.add(resolve(path))
		// Kubernetes keeps the versions of a volume side by side, and links ..data to one of them.
		if _, err := os.Lstat(filepath.Join(dir, "..data")); err == nil {
			h.add(dir)
		}
	}
	return h
}

func (h *hiddenSet) add(path string) {
	info, err := os.Lstat(path)
	switch {
	case strings.HasPrefix(path, "/proc/"):
		return // as for /dev/fd/63: Landlock protects it anyway, and /proc must take new entries
	case err != nil: // it may appear later
	case info.Mode()&fs.ModeCharDevice != 0:
		return // as in AWS_CONFIG_FILE=/dev/null
	case info.Mode().IsRegular():
		h.files = append(h.files, path)
		fallthrough
	default:
		h.inodes = append(h.inodes, info)
	}
	h.paths[path] = true
	for dir := filepath.Dir(path); !h.parents[dir]; dir = filepath.Dir(dir) {
		h.parents[dir] = true
		if info, err := os.Lstat(dir); err == nil {
			h.inodes = append(h.inodes, info)
		}
	}
}

// has tells whether a path is hidden itself, or is named like a version of a hidden file: token.new
// may replace token while a command runs, and would keep its rule.
func (h *hiddenSet) has(path string) bool {
	dir, name := filepath.Split(path)
	return h.paths[path] || slices.ContainsFunc(h.files, func(file string) bool {
		fileDir, fileName := filepath.Split(file)
		rest, found := strings.CutPrefix(strings.TrimPrefix(name, "."), strings.TrimPrefix(fileName, "."))
		return dir == fileDir && found && (rest == "~" || strings.HasPrefix(rest, "."))
	})
}

// covers tells whether a path is hidden or lies below a hidden one.
func (h *hiddenSet) covers(path string) bool {
	return h.has(path) || path != filepath.Dir(path) && h.covers(filepath.Dir(path))
}

// hasInode tells whether a file is a hidden path or a parent, perhaps under another name.
func (h *hiddenSet) hasInode(info fs.FileInfo) bool {
	return slices.ContainsFunc(h.inodes, func(other fs.FileInfo) bool { return os.SameFile(info, other) })
}

// resolve returns an absolute path without symbolic links. The end of the path need not exist.
func resolve(path string) string {
	path, _ = filepath.Abs(path) // without a working directory, a relative path names nothing
	if place, err := filepath.EvalSymlinks(path); err == nil {
		return place
	}
	if path == filepath.Dir(path) {
		return path
	}
	return filepath.Join(resolve(filepath.Dir(path)), filepath.Base(path))
}
