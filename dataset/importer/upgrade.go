package importer

import (
	"context"
	"path/filepath"

	"github.com/ringleader-dev/ringleader/dataset"
)

// Upgrade writes a data set of version 1 to a new folder in the present version; see
// dataset.Upgrade.
func Upgrade(ctx context.Context, src dataset.Source, folder string) (meta dataset.Meta, err error) {
	return WriteToFolder(folder, dataset.FindModes(src), func(dir string) (dataset.Meta, error) { return dataset.Upgrade(ctx, src, dir, filepath.Dir(dir)) })
}
