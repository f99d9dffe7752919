package importer

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

// findMatches lists the files and folders that match a pattern. Like a folder, a wildcard passes
// over hidden names, unless the pattern spells out their first character. buried has the matches
// that are left out because they are inside a hidden folder.
func findMatches(pattern string) (matches, buried []string, err error) {
	all, err := expandPattern(pattern)
	wanted := slices.DeleteFunc(splitPath(pattern), func(part string) bool { return !isHidden(part) })
	isUnwanted := func(name string) bool {
		return isHidden(name) && !slices.ContainsFunc(wanted, func(part string) bool { return matchesName(part, name) })
	}
	for _, path := range all {
		switch {
		case isHidden(path) && !isHidden(pattern):
		case slices.ContainsFunc(splitPath(path), isUnwanted):
			buried = append(buried, path)
		default:
			matches = append(matches, path)
		}
	}
	if len(matches) == 0 { // the pattern can only mean these, but never Spark's failed attempts
		return slices.DeleteFunc(buried, func(path string) bool { return slices.Contains(splitPath(path), "_temporary") }), nil, err
	}
	return matches, buried, err
}

// describeBuried reports what the patterns among some sources leave out.
func (db *database) describeBuried(o *Options, sources []string) {
	for _, source := range sources {
		if _, buried, _ := findMatches(strings.TrimPrefix(source, "file://")); len(buried) > 0 {
			db.decide(o, "hidden", "%d matches are left out, because a folder's name begins with _ or a dot, such as %s; "+
				"a pattern that spells out this name reads them", len(buried), buried[0])
		}
	}
}

func splitPath(path string) []string {
	return strings.FieldsFunc(filepath.Clean(path), func(r rune) bool { return r == '/' })
}

func matchesName(pattern, name string) bool {
	matches, _ := filepath.Match(pattern, name) // a malformed pattern may still be a name
	return matches || pattern == name
}

// mayMatch tells whether a pattern may select a path, or a folder above it. Both are split.
func mayMatch(pattern, path []string) bool {
	switch {
	case len(pattern) == 0 || strings.Contains(pattern[0], "**") && pattern[0] != "**":
		return true
	case len(path) == 0:
		return false
	case pattern[0] == "**":
		return mayMatch(pattern[1:], path) || mayMatch(pattern, path[1:])
	}
	return matchesName(pattern[0], path[0]) && mayMatch(pattern[1:], path[1:])
}

// expandPattern lists the files and folders that match a pattern. "**" stands for folders of any
// depth.
func expandPattern(pattern string) (out []string, err error) {
	before, after, deep := strings.Cut(pattern, "**")
	if !deep {
		return filepath.Glob(pattern)
	}
	roots, err := filepath.Glob(filepath.Clean(before + "."))
	for _, root := range roots {
		if isDir(root) {
			root += string(os.PathSeparator) // otherwise WalkDir does not follow a link to a folder
		}
		err = errors.Join(err, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.IsDir() {
				return err
			}
			matches, err := expandPattern(duck.EscapePattern(filepath.Clean(path)) + "/" + strings.TrimLeft(after, "/"))
			out = append(out, matches...)
			return err
		}))
	}
	return out, err
}
