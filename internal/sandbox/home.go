package sandbox

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Tools keep their logins in the dot entries of the user's home: .netrc, .docker, .git-credentials
// and ever new ones. So all of these are hidden, except for those that Python needs.

// sharedEntries have the user's packages, interpreters and caches.
var sharedEntries = []string{".cache", ".local/bin", ".local/include", ".local/lib", ".local/lib64", ".local/share/uv/python"}

// mixedEntries have both those and logins, so each of their own entries is judged like a dot entry.
var mixedEntries = []string{".local", ".local/share", ".local/share/uv"}

// listDotEntries returns the dot entries of the user's homes that a command must not reach, and the
// targets of those that are links. executable is that of the command, or empty.
func listDotEntries(environment []string, executable string) (paths []string) {
	needed := listInterpreterPaths(environment, executable)
	for _, home := range []string{lookUp(environment, "HOME"), findOwnHome()} {
		info, err := os.Stat(home)
		if err != nil || resolve(home) == "/" || info.Mode()&fs.ModeSticky != 0 {
			continue // a container's user may have / or /tmp, which must take new files
		}
		paths = append(paths, listUnneeded(home, ".", needed)...)
	}
	return paths
}

// listUnneeded is listDotEntries for the home itself, or for one of mixedEntries.
func listUnneeded(home, inner string, needed []string) (paths []string) {
	folder := resolve(filepath.Join(home, inner))
	entries, _ := os.ReadDir(folder) // entries that cannot be listed stay hidden
	for _, entry := range entries {
		name := filepath.Join(inner, entry.Name())
		path := filepath.Join(folder, entry.Name())
		target := resolve(path)
		switch {
		case !strings.HasPrefix(name, "."), slices.Contains(sharedEntries, name):
		case slices.Contains(mixedEntries, name):
			paths = append(paths, listUnneeded(home, name, needed)...)
		case slices.ContainsFunc(needed, func(p string) bool { return isWithin(p, target) }):
		default:
			// A link to a folder may lead to what all programs use, such as a disk with data.
			if info, err := os.Stat(target); err == nil && (target == path || info.Mode().IsRegular()) {
				paths = append(paths, path, target)
			}
		}
	}
	return paths
}

// interpreterName matches the executables for which a dot entry stays visible. A job chooses its
// executable, and must not be able to reach .docker by naming one of Docker's plugins.
var interpreterName = regexp.MustCompile(`^(python|pypy|uv$)`)

// maxLinks bounds a chain of symbolic links, as the kernel does.
const maxLinks = 40

// listInterpreterPaths returns where a command's Python and those of the worker lie, with each link
// on the way to them, and the folders from which the worker lets them load.
func listInterpreterPaths(environment []string, executable string) (paths []string) {
	interpreters := []string{executable}
	for _, dir := range filepath.SplitList(lookUp(environment, "PATH")) {
		interpreters = append(interpreters, filepath.Join(dir, "python3"))
	}
	for _, path := range interpreters {
		if info, err := os.Stat(path); err != nil || info.IsDir() || !interpreterName.MatchString(filepath.Base(resolve(path))) {
			continue
		}
		for range maxLinks {
			dir := resolve(filepath.Dir(path))
			paths = append(paths, dir)
			target, err := os.Readlink(path)
			if err != nil {
				break
			}
			if path = target; !filepath.IsAbs(target) {
				path = filepath.Join(dir, target)
			}
		}
	}
	for _, name := range []string{"PYTHONPATH", "LD_LIBRARY_PATH"} {
		for _, dir := range filepath.SplitList(lookUp(environment, name)) {
			paths = append(paths, resolve(dir))
		}
	}
	return paths
}

func isWithin(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }

// mirrorFolders gives a command its own home in the folder own, and returns its environment with
// that. It does the same for Hugging Face's folder if that has a hidden token: the library fails if
// it may not read the token, or cannot create folders beside it, but does without a missing one.
func (s *Sandbox) mirrorFolders(own string, environment []string, hidden *hiddenSet) ([]string, error) {
	m := mirror{hidden: hidden, allowed: s.config.Allow}
	home := filepath.Join(own, "home")
	err := m.create(home, cmp.Or(lookUp(environment, "HOME"), findOwnHome()), 0)
	_ = os.Mkdir(filepath.Join(home, ".config"), 0o700) // for new settings; it may be there already
	for _, name := range []string{"HF_HOME", "XDG_CACHE_HOME"} {
		if dir := lookUp(environment, name); err == nil && dir != "" && hidden.parents[resolve(dir)] {
			mirrored := filepath.Join(own, strings.ToLower(name))
			err = m.create(mirrored, dir, 1)
			environment = append(environment, name+"="+mirrored)
		}
	}
	return append(environment, "HOME="+home), err
}

// mirror makes private folders with a link to each entry of another folder that is not hidden. So a
// program finds the user's packages, caches and data below "~", and its new files are private.
type mirror struct {
	hidden  *hiddenSet
	allowed []string // as Config.Allow
}

// maxDepth bounds the folders that a mirror follows, since links may form a loop.
const maxDepth = 8

// create makes dir the mirror of original. A folder with a hidden entry takes no new files, and
// libraries want to add theirs to ~/.cache. So the home's dot entries are mirrored in turn, and all
// such folders at a greater depth.
func (m mirror) create(dir, original string, depth int) error {
	if err := os.Mkdir(dir, 0o700); err != nil || original == "" || original == "/" {
		return err
	}
	original = resolve(original)
	entries, _ := os.ReadDir(original) // the user may have no home
	var errs []error
	for _, entry := range entries {
		from, to := filepath.Join(dir, entry.Name()), filepath.Join(original, entry.Name())
		target := resolve(to)
		isAllowed := slices.ContainsFunc(m.allowed, func(p string) bool { return isWithin(target, resolve(p)) })
		hasAllowed := slices.ContainsFunc(m.allowed, func(p string) bool { return isWithin(resolve(p), target) })
		isHidden := m.hidden.covers(to) && !isAllowed
		isClosed := m.hidden.parents[target] && (depth > 0 || strings.HasPrefix(entry.Name(), "."))
		mayLoop := depth == maxDepth || isWithin(original, target)
		switch {
		case (isHidden && hasAllowed || !isHidden && isClosed) && !mayLoop:
			errs = append(errs, m.create(from, to, depth+1))
		case isHidden:
		default:
			errs = append(errs, os.Symlink(to, from))
		}
	}
	return errors.Join(errs...)
}
