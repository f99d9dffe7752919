package dataset

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
)

// A data set that has grown lists the earlier matrices with which its item vectors begin. A machine
// that has one of them in its cache fetches only the other rows. The list is a hint: the assembled
// file must have the checksum in dataset.json.
const (
	ancestorsName = "ancestors.json" // below GrowthDir
	maxAncestors  = 32
)

// ancestor describes the item vectors of an earlier data set.
type ancestor struct {
	Content string `json:"content"`
	Rows    int    `json:"rows"`
	Shared  int    `json:"shared"` // so many first rows are still the same
}

// readAncestors returns the ancestors, the newest first.
func (d *Dataset) readAncestors(ctx context.Context) (list []ancestor, err error) {
	text, err := d.ReadGrowthFile(ctx, ancestorsName)
	if err == nil && text != nil {
		err = json.Unmarshal(text, &list)
	}
	return slices.DeleteFunc(list, func(a ancestor) bool {
		return !isHex(a.Content, contentBytes) || a.Shared < 1 || a.Shared > min(a.Rows, d.meta.Items)
	}), err
}

// Inherit notes which rows of v the data set shares with the one from which it grows.
func (w *Writer) Inherit(ctx context.Context, old *Dataset, v Vectors) error {
	list, err := old.readAncestors(ctx)
	if err != nil {
		return fmt.Errorf("read %s: %w", ancestorsName, err)
	}
	was, shared := old.Vectors(), 0
	a, b := make([]float32, was.Cols), make([]float32, v.Cols)
	for shared < min(was.Rows, v.Rows) && slices.Equal(was.ReadRow(shared, a), v.ReadRow(shared, b)) {
		shared++
	}
	if shared < v.Rows {
		list = slices.Insert(list, 0, ancestor{old.meta.findFile(VectorsName).Content, was.Rows, shared})
	}
	for i := range list {
		list[i].Shared = min(list[i].Shared, shared)
	}
	text, err := json.Marshal(list[:min(len(list), maxAncestors)])
	if err != nil || len(list) == 0 {
		return err
	}
	return w.GrowthFile(ancestorsName, bytes.NewReader(text))
}

// rangeSource is a Source that can leave out the first bytes of a file.
type rangeSource interface {
	Source
	OpenAt(ctx context.Context, name string, offset int64) (io.ReadCloser, error)
}

// fetchVectors is withItemMatrix for the item vectors.
func (d *Dataset) fetchVectors(ctx context.Context, use func(Vectors) error) error {
	m, isVerified := &d.meta, false
	if src, cached := d.findAncestor(ctx); cached != nil {
		err := m.withItemMatrix(ctx, src, VectorsName, m.VectorDim, d.cacheDir, func(v Vectors) error {
			isVerified = true
			return use(v)
		})
		if err = errors.Join(err, cached.close()); isVerified {
			return err
		}
	}
	return m.withItemMatrix(ctx, d.src, VectorsName, m.VectorDim, d.cacheDir, use)
}

// findAncestor returns a source of the item vectors that reads from a file of the cache, or nil.
func (d *Dataset) findAncestor(ctx context.Context) (Source, *mapping) {
	src, ok := d.src.(rangeSource)
	if !ok {
		return nil, nil
	}
	list, _ := d.readAncestors(ctx) // without the hint, all rows are fetched
	for _, a := range list {
		if mp, err := openFlat(filepath.Join(d.cacheDir, itemsFlatName(a.Content, a.Rows, d.meta.VectorDim)), 1); err == nil {
			known := newVectors(a.Rows, d.meta.VectorDim, mp.sections[0])
			known.Rows = a.Shared
			return &grownVectors{src, &d.meta, known}, mp
		}
	}
	return nil, nil
}

// grownVectors is a source of the file of item vectors, whose first rows are known.
type grownVectors struct {
	rangeSource
	meta  *Meta
	known Vectors
}

// Open implements Source.
func (g *grownVectors) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	for _, kind := range []safetensors.DType{safetensors.F16, safetensors.F32} {
		header, err := safetensors.Header(nil, VectorsTensor, kind, g.meta.Items, g.known.Cols)
		offsetOf := func(row int) int64 { return int64(len(header) + row*g.known.Cols*kind.Size()) }
		if err != nil || offsetOf(g.meta.Items) != g.meta.findFile(name).Size {
			continue
		}
		// Converting the known rows may take longer than a server keeps a connection. OpenAt
		// resumes.
		rest, err := g.OpenAt(ctx, name, offsetOf(g.known.Rows))
		if err != nil {
			return nil, err
		}
		return &rowReader{ReadCloser: rest, known: g.known, kind: kind, pending: header, row: make([]float32, g.known.Cols)}, nil
	}
	return g.rangeSource.Open(ctx, name)
}

// rowReader reads pending, then the known rows in a precision, and then the rest of a file.
type rowReader struct {
	io.ReadCloser
	known   Vectors
	kind    safetensors.DType
	pending []byte
	next    int
	row     []float32
}

func (r *rowReader) Read(p []byte) (n int, err error) {
	for n < len(p) && (len(r.pending) > 0 || r.next < r.known.Rows) {
		if len(r.pending) == 0 {
			row := Vectors{Data: r.known.ReadRow(r.next, r.row)}
			if r.kind == safetensors.F16 {
				row = row.inHalfPrecision()
			}
			r.pending, r.next = row.bytes(), r.next+1
		}
		copied := copy(p[n:], r.pending)
		r.pending, n = r.pending[copied:], n+copied
	}
	if n > 0 {
		return n, nil
	}
	return r.ReadCloser.Read(p)
}
