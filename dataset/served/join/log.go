package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset/internal/duck"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/progress"
)

const dayMS = 24 * 60 * 60 * 1000

// Log is an open served log.
type Log struct {
	Store checkpoints.Store
	Dir   string // the store's folder; empty: it is no local one, and its files are copied
}

// Listing is what a log has at one time.
type Listing struct {
	log     *Log
	Writers []served.Status
	Dates   []Date // ascending
}

// Date has the files of one day.
type Date struct {
	Name     string
	StartMS  int64
	Files    []served.File // the pages first
	HasPages bool
}

// List reads the writers' status, and the names of all files.
func (l *Log) List(ctx context.Context) (*Listing, error) {
	writers, err := served.ReadStatuses(ctx, l.Store)
	if err != nil {
		return nil, err
	}
	files, err := served.ListFiles(ctx, l.Store)
	if err != nil {
		return nil, err
	}
	if len(files) == 0 || files[0].Dir != served.PagesDir {
		return nil, fmt.Errorf("%s has no pages: want the place of `ringleader serve --served`, whose files appear within a minute of an answer", l.Store.URL())
	}
	slices.SortStableFunc(files, func(a, b served.File) int { return strings.Compare(a.Date, b.Date) })
	listing := &Listing{log: l, Writers: writers}
	for len(files) > 0 {
		first, count := files[0], 1
		for count < len(files) && files[count].Date == first.Date {
			count++
		}
		day, _ := time.Parse(time.DateOnly, first.Date) // an impossible date is before all others
		listing.Dates = append(listing.Dates, Date{first.Date, day.UnixMilli(), files[:count], first.Dir == served.PagesDir})
		files = files[count:]
	}
	return listing, nil
}

// A server writes a file a minute, and DuckDB needs memory for each file of a query.
const filesAtATime = 256

// eachBatch calls use with queries for the rows of one table's files. Copies go into the folder
// work.
func (l *Log) eachBatch(ctx context.Context, dates []Date, dir, work string, use func(from string) error) error {
	var names []string
	for _, date := range dates {
		for _, f := range date.Files {
			if f.Dir == dir {
				names = append(names, f.Name)
			}
		}
	}
	copies, done := filepath.Join(work, "served"), 0
	for some := range slices.Chunk(names, filesAtATime) {
		progress.Report(ctx, "reading the served log: files of "+dir, done, len(names))
		done += len(some)
		var paths []string
		copying, copyCtx := errgroup.WithContext(ctx)
		copying.SetLimit(served.ReadsAtATime)
		for _, name := range some {
			path := filepath.Join(cmp.Or(l.Dir, copies), name)
			if paths = append(paths, path); l.Dir == "" {
				copying.Go(func() error { return l.copyFile(copyCtx, name, path) })
			}
		}
		err := copying.Wait()
		if err == nil {
			err = use(readSQL(paths...))
		}
		if err := errors.Join(err, os.RemoveAll(copies)); err != nil {
			return err
		}
	}
	return nil
}

// readSQL returns the clause that reads some files, with the column filename.
func readSQL(paths ...string) string {
	var quoted []string
	for _, path := range paths {
		quoted = append(quoted, duck.QuoteText(duck.EscapePattern(path)))
	}
	return "FROM read_parquet([" + strings.Join(quoted, ", ") + "], union_by_name = true, filename = true, hive_partitioning = false)"
}

func (l *Log) copyFile(ctx context.Context, name, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	body, err := l.Store.Open(ctx, name)
	if err != nil {
		return err
	}
	file, err := os.Create(path)
	if err == nil {
		_, err = io.Copy(file, body)
		err = errors.Join(err, file.Close())
	}
	return errors.Join(err, body.Close())
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
