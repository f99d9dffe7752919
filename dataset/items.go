package dataset

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// texts has the three columns of all items. Column c of item i is
// bytes[offset[3i+c]:offset[3i+c+1]].
type texts struct {
	offset []int64
	bytes  []byte
}

// itemColumns are the columns of items.parquet, in the order of texts. The columns text and
// interest may be missing or null.
var itemColumns = [3]string{"id", "text", "interest"}

func (t *texts) count() int { return len(t.offset) / 3 }

// column returns column c of item i.
func (t *texts) column(i, c int) []byte { return t.bytes[t.offset[3*i+c]:t.offset[3*i+c+1]] }

func (t *texts) item(i int) (id, text, interest string) {
	return string(t.column(i, 0)), string(t.column(i, 1)), string(t.column(i, 2))
}

// itemsFlatName names the flat file of a table of items by its content, so that data sets share it.
func itemsFlatName(content string, rows, columns int) string {
	return fmt.Sprintf("%s-%dx%d%s", content, rows, columns, flatSuffix)
}

// openVectors fetches and maps the vectors and the popularity of the items. The vectors keep the
// precision of their file, and may be larger than the memory.
func (d *Dataset) openVectors(ctx context.Context) (err error) {
	d.popularity, err = flatFile{d.cacheDir, d.flatName(d.meta.findFile(PopularityName)), 1, func(write func(...[]byte) error) error {
		return d.meta.withItemMatrix(ctx, d.src, PopularityName, 1, d.cacheDir, func(popularity Vectors) error {
			return write(littleendian.Bytes(popularity.flatten()))
		})
	}}.open(ctx)
	if err != nil {
		return err
	}
	d.vectors, err = d.openItemMatrix(ctx)
	if err != nil || !d.meta.hasRecent() {
		return err
	}
	return d.meta.withItemMatrix(ctx, d.src, RecentName, DegreeColumns, d.cacheDir, func(recent Vectors) error {
		d.recent = recent.flatten()
		return nil
	})
}

// openItemMatrix fetches and maps the vectors of the items.
func (d *Dataset) openItemMatrix(ctx context.Context) (*mapping, error) {
	name := itemsFlatName(d.meta.findFile(VectorsName).Content, d.meta.Items, d.meta.VectorDim)
	return flatFile{d.cacheDir, name, 1, func(write func(...[]byte) error) error {
		return d.fetchVectors(ctx, func(v Vectors) error { return write(v.bytes()) })
	}}.open(ctx)
}

// LoadTexts fetches, decodes and maps the texts of the items, if they are not loaded yet.
func (d *Dataset) LoadTexts(ctx context.Context) (err error) {
	d.loading.Lock()
	defer d.loading.Unlock()
	if d.texts != nil {
		return nil
	}
	name := itemsFlatName(d.meta.findFile(ItemsName).Content, d.meta.Items, len(itemColumns))
	d.texts, err = flatFile{d.cacheDir, name, 2, func(write func(...[]byte) error) error {
		t, err := readItems(ctx, d.src, &d.meta)
		if err != nil {
			return err
		}
		return write(littleendian.Bytes(t.offset), t.bytes)
	}}.open(ctx)
	return err
}

// readItems fetches and decodes items.parquet, and compares it with dataset.json.
func readItems(ctx context.Context, src Source, meta *Meta) (*texts, error) {
	f := meta.findFile(ItemsName)
	t, err := readTexts(ctx, src, f)
	if err != nil {
		return nil, err
	}
	if t.count() != meta.Items {
		return nil, fmt.Errorf("%s holds %d items, %s says %d", ItemsName, t.count(), MetaName, meta.Items)
	}
	return t, checkContent(f, t.describe(f))
}

// readTexts fetches and decodes a file of items.
func readTexts(ctx context.Context, src Source, f File) (*texts, error) {
	t, err := fetchTable(ctx, src, f)
	if err != nil {
		return nil, err
	}
	var columns [3][]string
	for c, name := range itemColumns {
		if c > 0 && !slices.Contains(t.FieldNames(), name) {
			continue
		}
		if columns[c], err = t.ReadStrings(ctx, name); err != nil {
			return nil, err
		}
	}
	out := &texts{offset: []int64{0}}
	for i, id := range columns[0] {
		if id == "" {
			return nil, fmt.Errorf("%s: item %d has no id", t.Name, i)
		}
		for _, column := range columns {
			if column != nil {
				out.bytes = append(out.bytes, column[i]...)
			}
			out.offset = append(out.offset, int64(len(out.bytes)))
		}
	}
	return out, nil
}

// withItemMatrix is withMatrix for a file with a row for each item. It compares the matrix with
// dataset.json.
func (m *Meta) withItemMatrix(
	ctx context.Context, src Source, name string, columns int, dir string, use func(Vectors) error,
) error {
	f := m.findFile(name)
	return withMatrix(ctx, src, f, dir, func(v Vectors) error {
		if v.Rows != m.Items || v.Cols != columns {
			return fmt.Errorf("%s is %d x %d: want %d x %d, according to %s",
				name, v.Rows, v.Cols, m.Items, columns, MetaName)
		}
		if err := checkContent(f, v.describe(f)); err != nil {
			return err
		}
		return use(v)
	})
}

// withMatrix fetches a file with a matrix of finite numbers to a temporary file in dir, and calls
// use. The matrix is mapped memory, which is valid until use returns.
func withMatrix(ctx context.Context, src Source, f File, dir string, use func(Vectors) error) error {
	return withMappedFile(ctx, src, f, dir, func(raw []byte) error {
		v, err := parseVectors(raw)
		if err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
		scratch := make([]float32, v.Cols)
		for i := range v.Rows {
			for c, x := range v.ReadRow(i, scratch) {
				if math.IsNaN(float64(x)) || math.IsInf(float64(x), 0) {
					return fmt.Errorf("%s: row %d, column %d is %g: want finite numbers", f.Name, i, c, x)
				}
			}
		}
		return use(v)
	})
}
