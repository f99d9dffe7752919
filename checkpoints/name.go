package checkpoints

import (
	"fmt"
	"io/fs"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
)

// CheckName checks the name of an object: elements separated by slashes, none empty, "." or "..",
// in UTF-8, without control characters and backslashes, at most 255 bytes each and 900 in all, and
// none beginning with atomicfile.TempPrefix. Such a name is valid in a directory and in a bucket,
// and cannot leave either. The error wraps ErrDenied.
func CheckName(name string) error {
	if name == "." || !fs.ValidPath(name) || len(name) > 900 {
		return fmt.Errorf("%w: object name %q: want slash-separated elements, none empty, \".\" or \"..\"",
			ErrDenied, name)
	}
	for element := range strings.SplitSeq(name, "/") {
		if len(element) > 255 || strings.HasPrefix(element, atomicfile.TempPrefix) {
			return fmt.Errorf("%w: object name %q: elements have at most 255 bytes and do not begin with %s",
				ErrDenied, name, atomicfile.TempPrefix)
		}
	}
	if strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f || r == '\\' }) {
		return fmt.Errorf("%w: object name %q: no control characters, no backslashes", ErrDenied, name)
	}
	return nil
}

// CheckPrefix checks a prefix for Store.List: it is empty, a name, or a name and a slash.
func CheckPrefix(prefix string) error {
	if prefix == "" {
		return nil
	}
	return CheckName(strings.TrimSuffix(prefix, "/"))
}

// joinPath joins a directory, which may be empty, and a file name. Without a name, the result is
// the prefix of the directory's objects.
func joinPath(dir, name string) string {
	dir = strings.Trim(dir, "/")
	if dir == "" {
		return name
	}
	return dir + "/" + name
}
