package importer

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/dataset/internal/table"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// columnReader reads the columns of one file. After the first error, its methods return nothing.
type columnReader struct {
	*table.Table
	ctx context.Context
	err error
}

func (c *columnReader) readTexts(name string) (values []string) {
	if c.err == nil {
		values, c.err = c.ReadStrings(c.ctx, name)
	}
	return values
}

// readTextsOrEmpty reads a column that the file may lack.
func (c *columnReader) readTextsOrEmpty(name string) []string {
	if !c.Has(name) {
		return make([]string, c.Rows())
	}
	return c.readTexts(name)
}

// readIDs reads a column that has a text in every row.
func (c *columnReader) readIDs(name string) []string {
	ids := c.readTexts(name)
	if row := slices.Index(ids, ""); row >= 0 {
		c.err = fmt.Errorf("%s: row %d has no %s: want a text", c.Name, row, name)
	}
	return ids
}

func (c *columnReader) readIntegers(name string) (values []int64) {
	if c.err == nil {
		values, c.err = table.ReadIntegers[int64](c.ctx, c.Table, name)
	}
	return values
}

func (c *columnReader) readNumbers(name string, missing float32) (values []float32) {
	if c.err == nil {
		values, c.err = c.ReadNumbers(c.ctx, name, missing)
	}
	return values
}

// readLabels returns the bits of each row's labels, from a column of whole numbers for each.
func (c *columnReader) readLabels(names []string) []int32 {
	bits := make([]int32, c.Rows())
	for l, name := range names {
		for row, value := range c.readIntegers(name) {
			if value > 0 {
				bits[row] |= 1 << l
			}
		}
	}
	return bits
}

// readCategories returns the number that names has for each row's value.
func (c *columnReader) readCategories(name string, names *impressions.Names) (rows []int32) {
	if c.err != nil {
		return nil
	}
	var values []string
	rows, values, c.err = c.ReadNames(c.ctx, name)
	for i, value := range values {
		values[i] = spelling.Category(value)
	}
	numbers := names.AddAll(values)
	for i, value := range rows {
		rows[i] = numbers[value]
	}
	return rows
}
