package dataset

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/parquet-go/parquet-go"

	"github.com/ringleader-dev/ringleader/dataset/internal/table"
)

// Limits of the files of sequences. A file is the smallest part of the data that a worker reads,
// and readers decode a whole file in memory.
const (
	maxParts       = 4096
	minPartActions = 1 << 15
)

// Writer writes the folder of a data set: users in the order of CompareUsers, items in the order of
// their indices, the vectors, and dataset.json last. The same calls write the same bytes.
type Writer struct {
	// IsTemporary saves time instead of space, for a data set that is deleted after one use.
	IsTemporary bool

	dir   string
	meta  Meta
	parts int
	part  *table.Writer
	item  *table.Writer

	row         parquet.Row
	inPart      int64
	partActions int64
	lastUser    string
	lastHash    uint64
	tally       *tally // nil without Trust
	vectorsOK   bool
	withTargets *Writer // nil without UserWithTargets
}

// NewWriter starts a data set in an empty folder. m has the fields that Seal needs. The files have
// about equal numbers of actions if m.Actions is the number of all actions; it may be 0.
func NewWriter(dir string, m Meta) (*Writer, error) {
	w := &Writer{dir: dir, meta: m, partActions: max(minPartActions, m.Actions/maxParts+1)}
	if err := os.MkdirAll(filepath.Join(dir, SequencesDir), 0o777); err != nil {
		return nil, fmt.Errorf("write data set: %w", err)
	}
	var err error
	text := parquet.String()
	w.item, err = table.Create(filepath.Join(dir, ItemsName),
		parquet.Group{"id": text, "text": text, "interest": text})
	if err != nil {
		return nil, err
	}
	return w, nil
}

// User appends one user.
func (w *Writer) User(s Sequence) error {
	n := len(s.Item)
	if n == 0 && !w.meta.isRankers || len(s.TimeMS) != n || len(s.Action) != n ||
		w.hasSurfaces() && len(s.Surface) != n || w.meta.Durations && len(s.Duration) != n {
		return fmt.Errorf("write user %q: columns of %d items, %d times, %d actions, %d surfaces, %d durations: "+
			"want equal lengths, not empty",
			s.ID, n, len(s.TimeMS), len(s.Action), len(s.Surface), len(s.Duration))
	}
	hash := w.meta.HashUser(s.ID)
	if w.lastUser != "" {
		if err := checkOrder(w.lastUser, s.ID, w.lastHash, hash); err != nil {
			return fmt.Errorf("write data set: %w", err)
		}
	}
	w.lastUser, w.lastHash = s.ID, hash
	if err := w.makeRoom(int64(max(n, 1))); err != nil {
		return err
	}
	if w.tally != nil {
		w.tally.addUser(&s, hash)
	}
	// The values of a row are in the order of the columns' names.
	w.row = w.row[:0]
	w.row = table.AppendList(w.row, w.part, "action", s.Action, parquet.Int32Value)
	if w.meta.Durations {
		w.row = table.AppendList(w.row, w.part, "duration", s.Duration, parquet.FloatValue)
	}
	w.row = table.AppendList(w.row, w.part, "item", s.Item, parquet.Int32Value)
	if w.hasSurfaces() {
		w.row = table.AppendList(w.row, w.part, "surface", s.Surface, parquet.Int32Value)
	}
	w.row = table.AppendList(w.row, w.part, "time_ms", s.TimeMS, parquet.Int64Value)
	w.row = append(w.row, parquet.ByteArrayValue([]byte(s.ID)).Level(0, 0, w.part.Index("user")))
	return w.part.WriteRow(w.row)
}

func (w *Writer) hasSurfaces() bool { return len(w.meta.Surfaces) > 0 }

// makeRoom starts a new file if n actions do not fit.
func (w *Writer) makeRoom(n int64) (err error) {
	if w.part != nil && w.inPart+n > w.partActions {
		if err := w.closePart(); err != nil {
			return err
		}
	}
	if w.part == nil {
		name := filepath.Join(w.dir, filepath.FromSlash(partName(w.parts)))
		create := table.Create
		if w.IsTemporary {
			create = table.CreateTemporary
		}
		if w.part, err = create(name, w.sequenceColumns()); err != nil {
			return err
		}
		w.parts++
		w.inPart = 0
	}
	w.inPart += n
	return nil
}

func (w *Writer) closePart() error {
	err := w.part.Close()
	if w.part = nil; err != nil || w.tally == nil {
		return err
	}
	return w.tally.endPart(w.dir, partName(w.parts-1))
}

func partName(part int) string { return fmt.Sprintf("%s/part-%05d.parquet", SequencesDir, part) }

func (w *Writer) sequenceColumns() parquet.Group {
	index := parquet.List(parquet.Leaf(parquet.Int32Type))
	columns := parquet.Group{
		"user":    parquet.String(),
		"time_ms": parquet.List(parquet.Encoded(parquet.Leaf(parquet.Int64Type), &parquet.DeltaBinaryPacked)),
		"item":    index,
		"action":  index,
	}
	if w.hasSurfaces() {
		columns["surface"] = index
	}
	if w.meta.Durations {
		columns["duration"] = parquet.List(parquet.Leaf(parquet.FloatType))
	}
	return columns
}

// Item appends one item.
func (w *Writer) Item(id, text, interest string) error {
	if id == "" {
		return errors.New("write item: its id is empty")
	}
	w.row = w.row[:0]
	for column, s := range []string{id, interest, text} { // by name
		w.row = append(w.row, parquet.ByteArrayValue([]byte(s)).Level(0, 0, column))
	}
	return w.item.WriteRow(w.row)
}

// Vectors writes the items' vectors. Call it once. origin says where the vectors come from.
func (w *Writer) Vectors(v Vectors, origin string) error {
	err := WriteVectorsFile(filepath.Join(w.dir, VectorsName), v.inHalfPrecision())
	if err == nil && v.Recent != nil {
		err = WriteVectorsFile(filepath.Join(w.dir, RecentName), Vectors{Rows: v.Rows, Cols: DegreeColumns, Data: v.Recent})
	}
	w.meta.Vectors, w.vectorsOK = origin, err == nil
	return err
}

// SetImport sets the lines that describe the import. They are no part of the digest.
func (w *Writer) SetImport(lines []string) { w.meta.Import = lines }

// Close completes the files and writes dataset.json.
func (w *Writer) Close(ctx context.Context) (Meta, error) {
	if err := w.Abort(); err != nil {
		return w.meta, err
	}
	if w.parts == 0 || !w.vectorsOK {
		return w.meta, fmt.Errorf("write data set: %d files of sequences, vectors %t: want at least one user, "+
			"and vectors", w.parts, w.vectorsOK)
	}
	if w.tally != nil {
		return seal(ctx, w.dir, w.meta, w.tally.survey)
	}
	return Seal(ctx, w.dir, w.meta)
}

// Abort closes the files, and keeps the written part.
func (w *Writer) Abort() error {
	var err error
	if w.part != nil {
		err = w.closePart()
	}
	if w.withTargets != nil {
		err = errors.Join(err, w.withTargets.Abort())
	}
	if w.item != nil {
		err = errors.Join(err, w.item.Close())
		w.item = nil
	}
	return err
}
