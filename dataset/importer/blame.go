package importer

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

// nameDamagedFile adds to a read error the name of the Parquet file that cannot be read, because
// DuckDB does not name the file of a damaged page. It reads each file again, in a separate
// database: an internal error makes DuckDB's database unusable.
func (db *database) nameDamagedFile(ctx context.Context, err error, more ...readCall) error {
	for _, call := range slices.Concat(db.reads, more) {
		for _, file := range call.files {
			if strings.Contains(err.Error(), filepath.Base(file.path)) || ctx.Err() != nil {
				return err
			}
			if file.format == formatParquet && duck.IsUnreadable(ctx, file.path) {
				return fmt.Errorf("%s: %w", file.path, err)
			}
		}
	}
	return err
}
