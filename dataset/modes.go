package dataset

import (
	"path/filepath"

	"github.com/ringleader-dev/ringleader/internal/filemodes"
)

// FindModes returns the modes for files that derive from a data set, such as the next data set or
// the users' vectors. They keep out whoever cannot read the data set. One in a bucket has no modes,
// and keeps nobody out.
func FindModes(src Source) filemodes.Modes {
	folder, isLocal := findFolder(src)
	if !isLocal {
		return filemodes.Modes{}
	}
	return filemodes.Of(folder, filepath.Join(folder, MetaName))
}
