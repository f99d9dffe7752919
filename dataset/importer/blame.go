package importer

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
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
			if file.format == formatParquet && isUnreadable(ctx, file.path) {
				return fmt.Errorf("%s: %w", file.path, err)
			}
		}
	}
	return err
}

// isUnreadable tells whether DuckDB fails to read all values of a Parquet file.
func isUnreadable(ctx context.Context, file string) bool {
	db, err := openDuckDB("")
	if err != nil {
		return false
	}
	defer db.Close()
	rows, err := db.QueryContext(ctx, "SELECT bit_xor(hash(COLUMNS(*))) FROM read_parquet("+quoteText(escapePattern(file))+")")
	if err != nil {
		return true
	}
	for rows.Next() {
	}
	return errors.Join(rows.Err(), rows.Close()) != nil
}
