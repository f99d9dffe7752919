package importer

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// rowHash stands for a row of a daily log. Its upper half is the tagUser of the row's user, and its
// lower half a hash of the other values.
type rowHash = uint64

// tagUser returns the beginning of the hash under which a user is erased. It lets an erasure find
// the user's rows. They must go, because a guessed row could be confirmed by its hash, and because
// the warehouse will delete them from its logs too, which is no correction.
func tagUser(id string) uint32 {
	hash := spelling.HashID(id, true)
	return binary.BigEndian.Uint32(hash[:])
}

// logKind is the folder below dataset.RowHashesDir for one kind of log.
type logKind string

const (
	ofActions     logKind = "actions"
	ofImpressions logKind = "impressions"
)

// nameFile returns the name of a log's hashes in a data set.
func (k logKind) nameFile(log string) string {
	return path.Join(dataset.GrowthDir, dataset.RowHashesDir, string(k), url.QueryEscape(log)+".bin")
}

// rowRecord has a file for each daily log, with the sorted hashes of its rows. It tells a log that
// has only gained rows, which is simply added again, from a corrected one, whose wrong rows would
// stay in the data set. A new data set shares the unchanged files with the old one.
type rowRecord struct {
	g            *growth
	work         string // folder for the files of fresh
	leavesShared bool   // see AddOptions

	old map[string]dataset.StoredFile // by name
	// fresh has the paths of the files that this addition has made. An empty path means that the
	// log's rows are no longer known.
	fresh      map[string]string
	erasedTags map[uint32]bool // nil before its first use
}

func newRowRecord(g *growth, work string, leavesShared bool) *rowRecord {
	r := &rowRecord{g: g, work: work, leavesShared: leavesShared, old: map[string]dataset.StoredFile{}, fresh: map[string]string{}}
	for _, f := range new(g.old.Meta()).ListRowHashes() {
		r.old[f.Name] = f
	}
	return r
}

func (r *rowRecord) hasLog(kind logKind, log string) bool {
	_, found := r.old[kind.nameFile(log)]
	return found
}

// dropErased deletes the rows of erased users.
func (r *rowRecord) dropErased(rows []rowHash) []rowHash {
	if r.erasedTags == nil {
		r.erasedTags = map[uint32]bool{}
		for hash := range r.g.erased {
			r.erasedTags[binary.BigEndian.Uint32(hash[:])] = true
		}
		for _, tag := range r.g.droppedTags { // their hashes may be of an exact spelling
			r.erasedTags[tag] = true
		}
	}
	return slices.DeleteFunc(rows, func(row rowHash) bool { return r.erasedTags[uint32(row>>32)] })
}

// readOld returns the rows that the old data set has from a log, apart from erased users' rows.
// isKnown is false if it has no such file, which a partial copy of a data set may also lack.
func (r *rowRecord) readOld(ctx context.Context, name string) (rows []rowHash, isKnown bool, _ error) {
	f, found := r.old[name]
	if !found {
		return nil, false, nil
	}
	raw, err := dataset.Fetch(ctx, r.g.old.Source(), f)
	if isMissing(err) {
		return nil, false, nil
	}
	return r.dropErased(decodeRows(raw)), err == nil, err
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, object.ErrNotExist)
}

func decodeRows(raw []byte) []rowHash {
	rows := make([]rowHash, len(raw)/8)
	for i := range rows {
		rows[i] = binary.BigEndian.Uint64(raw[8*i:])
	}
	return rows
}

// setRows records the rows of a log, which it may reorder.
func (r *rowRecord) setRows(name string, rows []rowHash) error {
	slices.Sort(rows)
	raw := make([]byte, 0, 8*len(rows))
	for _, row := range r.dropErased(slices.Compact(rows)) {
		raw = binary.BigEndian.AppendUint64(raw, row)
	}
	r.fresh[name] = filepath.Join(r.work, fmt.Sprint("rows-", len(r.fresh)))
	return os.WriteFile(r.fresh[name], raw, 0o666)
}

// listNames returns the names of the old and the fresh files, sorted.
func (r *rowRecord) listNames() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(r.old)), maps.Keys(r.fresh))
	slices.Sort(names)
	return slices.Compact(names)
}

// dropPresent deletes the rows that a log has now, or that another log of its kind has.
func (r *rowRecord) dropPresent(ctx context.Context, rows []rowHash, name string) (_ []rowHash, err error) {
	for _, other := range append([]string{name}, r.listNames()...) {
		if len(rows) == 0 || path.Dir(other) != path.Dir(name) {
			continue
		}
		var present []rowHash
		if temp, isFresh := r.fresh[other]; !isFresh {
			present, _, err = r.readOld(ctx, other)
		} else if temp != "" {
			var raw []byte
			raw, err = os.ReadFile(temp)
			present = decodeRows(raw)
		}
		if err != nil {
			return nil, err
		}
		rows = slices.DeleteFunc(rows, func(row rowHash) bool {
			_, found := slices.BinarySearch(present, row)
			return found
		})
	}
	return rows, nil
}

// isBefore tells whether all rows of a log are older than a time, in whatever time zone its day is.
func isBefore(log string, timeMS int64) bool {
	day, _ := findDay(log)
	date, _ := time.Parse(time.DateOnly, day)
	return date.UnixMilli()+2*dayMS <= timeMS
}

// writeTo gives the files to the new data set in a folder, except for expired days.
func (r *rowRecord) writeTo(ctx context.Context, w *dataset.Writer, dir string) error {
	hasNewErasures := len(r.g.erased) > new(r.g.old.Meta()).ErasedUsers()
	for _, name := range r.listNames() {
		if isBefore(path.Base(name), r.g.keepMS) {
			continue
		}
		if _, isFresh := r.fresh[name]; !isFresh && hasNewErasures {
			if err := r.rewriteOld(ctx, name); err != nil {
				return err
			}
		}
		var err error
		if temp, isFresh := r.fresh[name]; !isFresh {
			err = r.shareOld(ctx, w, dir, r.old[name])
		} else if temp != "" {
			err = moveGrowthFile(w, dir, name, temp)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rewriteOld makes a fresh file for a log that had rows of an erased user.
func (r *rowRecord) rewriteOld(ctx context.Context, name string) error {
	rows, isKnown, err := r.readOld(ctx, name)
	if !isKnown {
		r.fresh[name] = ""
	} else if 8*int64(len(rows)) < r.old[name].Size {
		return r.setRows(name, rows)
	}
	return err
}

func (r *rowRecord) shareOld(ctx context.Context, w *dataset.Writer, dir string, f dataset.StoredFile) error {
	if !r.leavesShared {
		if err := dataset.ShareFile(ctx, r.g.old.Source(), dir, f); isMissing(err) {
			return os.Remove(filepath.Join(dir, f.Name))
		} else if err != nil {
			return err
		}
	}
	w.ListGrowthFile(f)
	return nil
}

func moveGrowthFile(w *dataset.Writer, dir, name, temp string) error {
	to := filepath.Join(dir, name)
	if err := cmp.Or(os.MkdirAll(filepath.Dir(to), 0o777), os.Rename(temp, to)); err != nil {
		return err
	}
	f, err := dataset.DescribeFile(dir, name)
	w.ListGrowthFile(f)
	return err
}
