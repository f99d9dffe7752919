package table

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"

	"github.com/ringleader-dev/ringleader/internal/parquetfile"
)

// Writer writes one Parquet file.
type Writer struct {
	path  string
	file  *os.File // nil if the caller has given the destination
	w     *parquet.GenericWriter[any]
	index map[string]int // column of each field
}

// Create begins a file.
func Create(path string, columns parquet.Group) (*Writer, error) {
	return createWith(path, columns, &parquet.Zstd)
}

// CreateTemporary begins a file that is larger, but quicker to write and to read.
func CreateTemporary(path string, columns parquet.Group) (*Writer, error) {
	return createWith(path, columns, &parquet.Snappy)
}

func createWith(path string, columns parquet.Group, codec compress.Codec) (*Writer, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("write data set: %w", err)
	}
	t := newWriter(f, columns, codec)
	t.path, t.file = path, f
	return t, nil
}

func newWriter(to io.Writer, columns parquet.Group, codec compress.Codec) *Writer {
	schema := parquet.NewSchema("table", columns)
	t := &Writer{index: map[string]int{}}
	for i, leaf := range schema.Columns() {
		t.index[leaf[0]] = i
	}
	t.w = parquet.NewGenericWriter[any](to, parquetfile.WriterOptions(schema, parquet.Compression(codec))...)
	return t
}

// Index returns the place of a column among the values of a row.
func (t *Writer) Index(column string) int { return t.index[column] }

// WriteRow appends a row, with its values in the order of the columns.
func (t *Writer) WriteRow(row parquet.Row) error {
	_, err := t.w.WriteRows([]parquet.Row{row})
	return t.nameFile(err)
}

// Close completes the file.
func (t *Writer) Close() error { return t.nameFile(errors.Join(t.w.Close(), t.file.Close())) }

func (t *Writer) nameFile(err error) error {
	if err != nil {
		return fmt.Errorf("write %s: %w", filepath.Base(t.path), err)
	}
	return nil
}

// AppendList appends the values of a list column to a row. An empty list is one null.
func AppendList[T any](row parquet.Row, t *Writer, column string, data []T, value func(T) parquet.Value) parquet.Row {
	c := t.index[column]
	if len(data) == 0 {
		return append(row, parquet.NullValue().Level(0, 0, c))
	}
	for i, x := range data {
		row = append(row, value(x))
		v := &row[len(row)-1] // Level would copy the value twice
		v.SetRepetitionLevel(min(i, 1))
		v.SetDefinitionLevel(1)
		v.SetColumnIndex(c)
	}
	return row
}

// Field is a column of WriteFile, with a function that returns the value of each row.
type Field struct {
	name  string
	node  parquet.Node
	value func(row int) parquet.Value
}

// Int32Field returns a column of whole numbers.
func Int32Field(name string, value func(row int) int32) Field {
	return Field{name, parquet.Leaf(parquet.Int32Type), func(row int) parquet.Value { return parquet.Int32Value(value(row)) }}
}

// Int64Field returns a column of large whole numbers.
func Int64Field(name string, value func(row int) int64) Field {
	return Field{name, parquet.Leaf(parquet.Int64Type), func(row int) parquet.Value { return parquet.Int64Value(value(row)) }}
}

// TextField returns a column of texts that repeat.
func TextField(name string, value func(row int) string) Field {
	return Field{name, parquet.Encoded(parquet.String(), &parquet.RLEDictionary), func(row int) parquet.Value {
		text := value(row)
		// the writer only reads it
		return parquet.ByteArrayValue(unsafe.Slice(unsafe.StringData(text), len(text)))
	}}
}

// NumberField returns a column of numbers, which has null for NaN.
func NumberField(name string, value func(row int) float32) Field {
	return Field{name, parquet.Optional(parquet.Leaf(parquet.FloatType)), func(row int) parquet.Value {
		x := value(row)
		if math.IsNaN(float64(x)) {
			return parquet.NullValue()
		}
		return parquet.FloatValue(x).Level(0, 1, 0)
	}}
}

// DoubleField is NumberField in double precision.
func DoubleField(name string, value func(row int) float64) Field {
	return Field{name, parquet.Optional(parquet.Leaf(parquet.DoubleType)), func(row int) parquet.Value {
		x := value(row)
		if math.IsNaN(x) {
			return parquet.NullValue()
		}
		return parquet.DoubleValue(x).Level(0, 1, 0)
	}}
}

// OptionalTextField is TextField with null for the empty text.
func OptionalTextField(name string, value func(row int) string) Field {
	f := TextField(name, value)
	return Field{name, parquet.Optional(f.node), func(row int) parquet.Value {
		v := f.value(row)
		if len(v.ByteArray()) == 0 {
			return parquet.NullValue()
		}
		return v.Level(0, 1, 0)
	}}
}

// WriteFile writes a whole file, one column after the other. The same values give the same bytes.
func WriteFile(path string, rows int, fields ...Field) error {
	t, err := Create(path, listColumns(fields))
	if err != nil {
		return err
	}
	return errors.Join(t.nameFile(t.writeFields(rows, fields)), t.Close())
}

// Write is WriteFile for any destination.
func Write(to io.Writer, rows int, fields ...Field) error {
	t := newWriter(to, listColumns(fields), &parquet.Zstd)
	return errors.Join(t.writeFields(rows, fields), t.w.Close())
}

func listColumns(fields []Field) parquet.Group {
	columns := parquet.Group{}
	for _, f := range fields {
		columns[f.name] = f.node
	}
	return columns
}

func (t *Writer) writeFields(rows int, fields []Field) (err error) {
	values := make([]parquet.Value, min(rows, 1024))
	for _, f := range fields {
		column := t.index[f.name]
		for first := 0; first < rows && err == nil; first += len(values) {
			some := values[:min(len(values), rows-first)]
			for i := range some {
				some[i] = f.value(first + i)
				some[i].SetColumnIndex(column)
			}
			_, err = t.w.ColumnWriters()[column].WriteRowValues(some)
		}
	}
	return err
}
