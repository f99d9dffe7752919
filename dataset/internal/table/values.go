package table

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go"
)

// ListOf describes a column that has a list in each row.
func ListOf(name string, kinds []parquet.Kind, put PutFunc) Column {
	return Column{Name: name, Levels: List, Kinds: kinds, Put: put}
}

// PutInt64 appends the values to a slice.
func PutInt64(to *[]int64) PutFunc {
	return func(_ int, v *parquet.Value) error {
		*to = append(*to, v.Int64())
		return nil
	}
}

// PutIndex appends numbers from 0 to n-1. what names the things that they count.
func PutIndex(to *[]int32, n int, what string) PutFunc {
	return func(_ int, v *parquet.Value) error {
		x := Integer(v)
		if x < 0 || x >= int64(n) {
			return fmt.Errorf("value %d: want 0 to %d, because dataset.json has %d %s", x, n-1, n, what)
		}
		*to = append(*to, int32(x))
		return nil
	}
}

// Integer returns a value of one of the kinds Index.
func Integer(v *parquet.Value) int64 {
	if v.Kind() == parquet.Int32 {
		return int64(v.Int32())
	}
	return v.Int64()
}

// Rows returns the number of rows that the file claims to have.
func (t *Table) Rows() int { return int(t.file.NumRows()) }

// Has tells whether the file has a column.
func (t *Table) Has(name string) bool { return slices.Contains(t.FieldNames(), name) }

// readPlain returns a value for each row of a column. A null becomes the value missing.
func readPlain[T any](
	ctx context.Context, t *Table, name string, kinds []parquet.Kind, missing T, convert func(*parquet.Value) (T, error),
) ([]T, error) {
	out := make([]T, 0, min(max(t.Rows(), 0), 1<<20))
	fillUpTo := func(row int) {
		for len(out) < row {
			out = append(out, missing)
		}
	}
	starts, err := t.ReadColumn(ctx, Column{Name: name, Kinds: kinds, Put: func(row int, v *parquet.Value) error {
		fillUpTo(row)
		x, err := convert(v)
		out = append(out, x)
		return err
	}})
	if err != nil {
		return nil, err
	}
	fillUpTo(starts.Rows())
	return out, nil
}

// ReadStrings reads a column of texts. Nulls become empty strings.
func (t *Table) ReadStrings(ctx context.Context, name string) ([]string, error) {
	return readPlain(ctx, t, name, Text, "", func(v *parquet.Value) (string, error) { return string(v.ByteArray()), nil })
}

// ReadNames reads a column of texts that repeat. It returns the different texts, which begin with
// the empty one, and the index of each row's text. Nulls become empty strings.
func (t *Table) ReadNames(ctx context.Context, name string) (rows []int32, names []string, err error) {
	names = []string{""}
	indices, last := map[string]int32{"": 0}, int32(0)
	rows, err = readPlain(ctx, t, name, Text, 0, func(v *parquet.Value) (int32, error) {
		text := v.ByteArray()
		if string(text) == names[last] {
			return last, nil
		}
		var isKnown bool
		if last, isKnown = indices[string(text)]; !isKnown {
			last = int32(len(names))
			names = append(names, string(text))
			indices[names[last]] = last
		}
		return last, nil
	})
	return rows, names, err
}

// ReadIntegers reads a column of whole numbers. Nulls become 0.
func ReadIntegers[T int32 | int64](ctx context.Context, t *Table, name string) ([]T, error) {
	return readPlain(ctx, t, name, Index, 0, func(v *parquet.Value) (T, error) {
		x := Integer(v)
		if int64(T(x)) != x {
			return 0, fmt.Errorf("value %d: want a number of 32 bits", x)
		}
		return T(x), nil
	})
}

// ReadNumbers reads a column of finite numbers in single precision. Nulls and NaN become the value
// missing.
func (t *Table) ReadNumbers(ctx context.Context, name string, missing float32) ([]float32, error) {
	return readPlain(ctx, t, name, Float, missing, func(v *parquet.Value) (float32, error) {
		x := v.Float()
		if v.Kind() == parquet.Double {
			x = float32(v.Double())
		}
		if math.IsInf(float64(x), 0) {
			return 0, fmt.Errorf("value %g: want a finite number below 3e38, or null for a missing one", x)
		}
		if math.IsNaN(float64(x)) {
			return missing, nil
		}
		return x + 0, nil // which turns -0 into 0
	})
}
