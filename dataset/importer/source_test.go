//go:build !lean

package importer

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
)

func TestOneThreadScansOneRowGroup(t *testing.T) {
	for rows, want := range map[int]int{10: 1, 10000: 3} {
		ctx, path := t.Context(), filepath.Join(t.TempDir(), "log.parquet")
		o := &Options{Sources: []string{path}, Threads: 3}
		db, err := openDatabase(ctx, t.TempDir(), o)
		if err != nil {
			t.Fatal(err)
		}
		const threads = "SELECT current_setting('threads')"
		var during, after int
		write := fmt.Sprintf("COPY (FROM range(%d)) TO %s (ROW_GROUP_SIZE 2048)", rows, duck.QuoteText(path))
		err = errors.Join(db.Exec(ctx, write), db.loadSources(ctx, o))
		scan := func() error { return db.QueryRow(ctx, threads, &during) }
		err = errors.Join(err, db.scanFiles(ctx, o, db.reads, scan))
		if err = errors.Join(err, db.QueryRow(ctx, threads, &after), db.close()); err != nil {
			t.Fatal(err)
		}
		if during != want || after != 3 {
			t.Errorf("%d rows: %d threads during the scan and %d after it, want %d and 3", rows, during, after, want)
		}
	}
}
