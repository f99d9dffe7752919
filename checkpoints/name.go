package checkpoints

import (
	"strings"

	"github.com/ringleader-dev/ringleader/internal/object"
)

// CheckName checks the name of an object: elements separated by slashes, none empty, "." or "..",
// in UTF-8, without control characters and backslashes, at most 255 bytes each and 900 in all, and
// none beginning with atomicfile.TempPrefix. Such a name is valid in a directory and in a bucket,
// and cannot leave either. The error wraps ErrDenied.
func CheckName(name string) error {
	return object.CheckName(name)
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
