// Package table reads and writes the Parquet files of a data set, column by column.
package table

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/ringleader-dev/ringleader/internal/parquetfile"
)

// Table reads the columns of a Parquet file. Programs differ in the names of a list's levels
// ("list.element", "list.item", "bag.array_element"), and in the fields that they mark as optional,
// so a Table looks only at the name of the top-level field.
type Table struct {
	Name string
	file *parquet.File
}

// Open opens the bytes of a Parquet file. Errors begin with its name.
func Open(name string, raw []byte) (*Table, error) {
	file, err := parquetfile.Open(bytes.NewReader(raw), int64(len(raw)),
		parquet.SkipBloomFilters(true), parquet.SkipPageIndex(true))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return &Table{name, file}, nil
}

// Kinds of values that columns may have.
var (
	Text    = []parquet.Kind{parquet.ByteArray}
	Int64   = []parquet.Kind{parquet.Int64}
	Index   = []parquet.Kind{parquet.Int32, parquet.Int64}
	Float32 = []parquet.Kind{parquet.Float}
	Float   = []parquet.Kind{parquet.Float, parquet.Double}
)

// Levels of repetition of a column.
const (
	Plain = 0
	List  = 1
)

// Column describes the column that a reader wants.
type Column struct {
	Name   string
	Levels int
	Kinds  []parquet.Kind
	Put    PutFunc
}

// PutFunc stores a value of a row. It is not called for nulls and for empty lists. v is valid
// during the call; a copy for each call would be slow.
type PutFunc func(row int, v *parquet.Value) error

// RowStarts has where the values of each row of a column begin, and then the number of all values.
type RowStarts []int64

// Rows returns the number of rows.
func (s RowStarts) Rows() int { return len(s) - 1 }

// Length returns the number of values in a row.
func (s RowStarts) Length(row int) int64 { return s[row+1] - s[row] }

// FieldNames returns the names of the file's top-level fields.
func (t *Table) FieldNames() (names []string) {
	for _, f := range t.file.Schema().Fields() {
		names = append(names, f.Name())
	}
	return names
}

// findColumn finds the column of a top-level field and checks its type.
func (t *Table) findColumn(c Column) (leaf parquet.LeafColumn, err error) {
	for _, path := range t.file.Schema().Columns() {
		if path[0] != c.Name {
			continue
		}
		found, ok := t.file.Schema().Lookup(path...)
		if !ok || leaf.Node != nil {
			return leaf, errors.New("has several fields: want one list or value")
		}
		leaf = found
	}
	switch {
	case leaf.Node == nil:
		return leaf, fmt.Errorf("is missing; there are: %s", strings.Join(t.FieldNames(), ", "))
	case leaf.MaxRepetitionLevel != c.Levels:
		return leaf, fmt.Errorf("is nested %d deep: want %d", leaf.MaxRepetitionLevel, c.Levels)
	case !slices.Contains(c.Kinds, leaf.Node.Type().Kind()):
		var names []string
		for _, k := range c.Kinds {
			names = append(names, k.String())
		}
		return leaf, fmt.Errorf("is of kind %s: want %s", leaf.Node.Type().Kind(), strings.Join(names, " or "))
	}
	return leaf, nil
}

// ReadColumn passes all values of a column to c.Put. All columns that it reads from a file have the
// same number of rows.
func (t *Table) ReadColumn(ctx context.Context, c Column) (RowStarts, error) {
	leaf, err := t.findColumn(c)
	if err != nil {
		return nil, fmt.Errorf("%s: column %q %w", t.Name, c.Name, err)
	}
	r := columnReader{LeafColumn: leaf, put: c.Put}
	for _, group := range t.file.RowGroups() {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := parquetfile.CatchPanic(func() error { return r.readGroup(group) }); err != nil {
			return nil, fmt.Errorf("%s: column %q: %w", t.Name, c.Name, err)
		}
	}
	if rows := len(r.starts); int64(rows) != t.file.NumRows() {
		return nil, fmt.Errorf("%s: column %q has %d rows, the file %d", t.Name, c.Name, rows, t.file.NumRows())
	}
	return append(r.starts, r.values), nil
}

// columnReader reads a column from its beginning.
type columnReader struct {
	parquet.LeafColumn
	put    PutFunc
	starts RowStarts // of the rows so far
	values int64     // so far
	buf    [512]parquet.Value
}

func (r *columnReader) readGroup(group parquet.RowGroup) (err error) {
	pages := group.ColumnChunks()[r.ColumnIndex].Pages()
	defer func() { err = errors.Join(err, pages.Close()) }()
	for {
		page, err := pages.ReadPage()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		err = r.readPage(page)
		parquet.Release(page)
		if err != nil {
			return err
		}
	}
}

func (r *columnReader) readPage(page parquet.Page) error {
	values := page.Values()
	for {
		n, err := values.ReadValues(r.buf[:])
		for i := range n {
			v := &r.buf[i]
			if v.RepetitionLevel() == 0 {
				r.starts = append(r.starts, r.values)
			}
			row := len(r.starts) - 1
			if v.IsNull() {
				// A null list and an empty list have no values. A null in a list is an error,
				// because the list would no longer match the other columns.
				if r.MaxRepetitionLevel > 0 && v.DefinitionLevel() >= r.elementLevel() {
					return fmt.Errorf("row %d holds a null", row)
				}
				continue
			}
			if row < 0 {
				return errors.New("values before the first row")
			}
			if err := r.put(row, v); err != nil {
				return err
			}
			r.values++
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// elementLevel returns the smallest definition level of a list element. A null element has this
// level, an empty list has a lower one.
func (r *columnReader) elementLevel() int {
	if r.Node.Optional() {
		return r.MaxDefinitionLevel - 1
	}
	return r.MaxDefinitionLevel
}
