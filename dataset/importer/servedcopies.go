package importer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/dataset/served/join"
)

// servedCopies lets a night read each closed day of a served log only once.
//
// Ten servers write 30,000 files a day, and a window of a week makes each night join two weeks of
// them. So the new data set gets one file for each table of the days that the next night will need.
// The name of such a copy has a hash of the names of the servers' files, so a late file makes it
// unused, and so does another feature. Only an addition that reads the log passes copies on, after
// it has deleted the rows of erased users. A missing or damaged copy merely costs time.
type servedCopies struct {
	old      *dataset.Dataset
	dir      string   // has the copies for the new data set, under their names in it
	features []string // that they have
	kept     []dataset.StoredFile
}

var servedDirs = []string{served.PagesDir, served.ActionsDir}

func (c *servedCopies) nameCopy(date *join.Date, dir string) string {
	hash := xxhash.Sum64String(date.HashNames() + strings.Join(c.features, served.NullSeparator))
	return fmt.Sprintf("%s/%s/%s-%s-%016x.parquet", dataset.GrowthDir, dataset.ServedCopiesDir, date.Name, dir, hash)
}

// fetchDate tells whether the old data set has intact copies of a date, which are then in c.dir.
func (c *servedCopies) fetchDate(ctx context.Context, date *join.Date) bool {
	listed := new(c.old.Meta()).ListServedCopies()
	for _, dir := range servedDirs {
		name := c.nameCopy(date, dir)
		i := slices.IndexFunc(listed, func(f dataset.StoredFile) bool { return f.Name == name })
		if i < 0 || dataset.ShareFile(ctx, c.old.Source(), c.dir, listed[i]) != nil {
			return false
		}
		if found, err := dataset.DescribeFile(c.dir, name); err != nil || found != listed[i] {
			return false
		}
	}
	return true
}

// readDates fills the tables, from copies where there are some. It returns the dates of those.
func (c *servedCopies) readDates(ctx context.Context, tables *join.Tables, dates []join.Date) (isCopied map[string]bool, _ error) {
	isCopied = map[string]bool{}
	var others []join.Date
	for _, date := range dates {
		if isCopied[date.Name] = c.fetchDate(ctx, &date); !isCopied[date.Name] {
			others = append(others, date)
			continue
		}
		for _, dir := range servedDirs {
			if err := tables.ReadCopy(ctx, dir, filepath.Join(c.dir, c.nameCopy(&date, dir))); err != nil {
				return nil, err
			}
		}
	}
	return isCopied, tables.ReadDates(ctx, others)
}

// keepDate gives the new data set the copies of a date. They are written unless isCopied.
func (c *servedCopies) keepDate(ctx context.Context, tables *join.Tables, date *join.Date, isCopied bool) error {
	for _, dir := range servedDirs {
		name := c.nameCopy(date, dir)
		if path := filepath.Join(c.dir, name); !isCopied {
			// A file that is there may be a hard link into the old data set.
			if err := errors.Join(os.RemoveAll(path), os.MkdirAll(filepath.Dir(path), 0o777)); err != nil {
				return err
			}
			if err := tables.WriteCopy(ctx, dir, *date, path); err != nil {
				return err
			}
		}
		f, err := dataset.DescribeFile(c.dir, name)
		if err != nil {
			return err
		}
		c.kept = append(c.kept, f)
	}
	return nil
}

// writeTo moves the copies into the new data set in a folder, except for expired days.
func (c *servedCopies) writeTo(w *dataset.Writer, dir string, keepMS int64) error {
	for _, f := range c.kept {
		if day, _ := findDay(filepath.Base(f.Name)); startOfDate(day) < keepMS {
			continue
		}
		if err := moveGrowthFile(w, dir, f.Name, filepath.Join(c.dir, f.Name)); err != nil {
			return err
		}
	}
	return nil
}
