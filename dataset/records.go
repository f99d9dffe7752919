package dataset

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/bitset"
	"github.com/ringleader-dev/ringleader/internal/object"
)

// Records are JSON files below GrowthDir that one addition hands on to the next. They are not in
// dataset.json, because earlier versions refuse unknown fields there.
const (
	ImportedName = "imported.json" // Imported
	RestoredName = "restored.json" // Restored
	LogsName     = "logs.json"     // the daily logs that the importer has added
	HashesName   = "hashes.json"   // content hashes of these logs, and of logs of impressions
	ServedName   = "served.json"   // what the data set has of a served log, with ServedTimes
	rankingName  = "ranking.json"  // see UseKeptRequests
)

// RowHashesDir is the folder below GrowthDir with the hashes of each daily log's rows.
const RowHashesDir = "rows"

// ServedCopiesDir is the folder below GrowthDir with copies of the last days of a served log.
const ServedCopiesDir = "served"

// ListRowHashes returns the files in RowHashesDir.
func (m *Meta) ListRowHashes() []StoredFile { return m.listGrowthDir(RowHashesDir) }

// ListServedCopies returns the files in ServedCopiesDir.
func (m *Meta) ListServedCopies() []StoredFile { return m.listGrowthDir(ServedCopiesDir) }

func (m *Meta) listGrowthDir(dir string) (files []StoredFile) {
	for _, f := range m.growthFiles() {
		if isInGrowthDir(f, dir) {
			files = append(files, StoredFile{f.Name, f.Size, f.SHA256})
		}
	}
	return files
}

func isInGrowthDir(f File, dir string) bool { return strings.HasPrefix(f.Name, GrowthDir+"/"+dir+"/") }

func followsFromLogs(f File) bool {
	return isInGrowthDir(f, RowHashesDir) || isInGrowthDir(f, ServedCopiesDir)
}

// ServedTimes says how much of a served log a data set has.
type ServedTimes struct {
	// It has the pages from StartMS to before EndMS.
	StartMS int64 `json:"start_ms"`
	EndMS   int64 `json:"end_ms"`
	// The shop has added impressions of its own from before this time, since the first pages.
	OwnUntilMS int64 `json:"own_until_ms,omitzero"`
	// ClosedMS has for each label the time up to which its windows have closed. Before 0.15, that
	// was EndMS.
	ClosedMS []int64 `json:"closed_ms,omitempty"`
}

// FindClosed returns the time up to which a label's windows have closed.
func (s *ServedTimes) FindClosed(label int) int64 {
	if label < len(s.ClosedMS) {
		return s.ClosedMS[label]
	}
	return s.EndMS
}

// ListGrowthFile lists a file below GrowthDir that the caller puts into the data set.
func (w *Writer) ListGrowthFile(f StoredFile) { w.growth().Files = append(w.growth().Files, f.file()) }

// Imported says when the items without Listing.EnteredMS entered the catalogue.
type Imported struct {
	EndMS int64 `json:"end_ms"` // of the import
	// Used has the items that have lost an action since, and so cannot be new releases.
	Used bitset.Set `json:"used,omitempty"`
}

// Restored counts how often each id has been restored. Times could not order a retirement and a
// restoration, because the log's clock may stand still between them.
type Restored map[string]int

// Imported returns nil if the data set has grown without this record. Do not change the result.
func (d *Dataset) Imported() *Imported {
	if d.meta.Origin == "" {
		return &Imported{EndMS: d.meta.LastMS}
	}
	return d.imported
}

// ReadRecord decodes a record. It leaves the value alone if the data set lists no such file.
func (d *Dataset) ReadRecord(ctx context.Context, name string, value any) error {
	text, err := d.ReadGrowthFile(ctx, name)
	if err != nil || text == nil {
		return err
	}
	if err := json.Unmarshal(text, value); err != nil {
		return fmt.Errorf("%s/%s: %w", GrowthDir, name, err)
	}
	return nil
}

// Record writes a record, unless its value is nil or an empty map.
func (w *Writer) Record(name string, value any) error {
	text, err := json.Marshal(value)
	if err != nil || string(text) == "null" || string(text) == "{}" {
		return err
	}
	return w.GrowthFile(name, bytes.NewReader(text))
}

// RecordKey returns a fingerprint of one file below GrowthDir, or "" if there is no such file.
func (m *Meta) RecordKey(name string) string { return m.findGrowthFile(name).SHA256 }

// GrowthKey returns a fingerprint of all files below GrowthDir, which the digest does not cover.
func (m *Meta) GrowthKey() string {
	var key strings.Builder
	for _, f := range m.growthFiles() {
		key.WriteString(f.SHA256)
	}
	return key.String()
}

// Repeats tells whether an addition has made the same data set as an earlier one. If that has no
// records at all, an earlier version may have written it, and the implicit ones are not compared.
// Nor are the hashes of daily logs, if it has none. The hashes of their rows and the copies of a
// served log never are, since they follow from the logs.
func (m *Meta) Repeats(earlier *Meta) bool {
	isImplicit := func(f File) bool {
		name := strings.TrimPrefix(f.Name, GrowthDir+"/")
		return name == ImportedName || name == RestoredName || name == rankingName || strings.HasPrefix(name, RequestsDir+"/")
	}
	files := slices.DeleteFunc(slices.Clone(m.growthFiles()), followsFromLogs)
	if !slices.ContainsFunc(earlier.growthFiles(), isImplicit) {
		files = slices.DeleteFunc(files, isImplicit)
	}
	if earlier.RecordKey(HashesName) == "" {
		files = slices.DeleteFunc(files, func(f File) bool { return f.Name == GrowthDir+"/"+HashesName })
	}
	return m.Digest == earlier.Digest && earlier.Growth != nil && slices.Equal(files, slices.DeleteFunc(slices.Clone(earlier.growthFiles()), followsFromLogs))
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, object.ErrNotExist)
}
