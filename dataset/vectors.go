package dataset

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// VectorsTensor is the name of the tensor in item_vectors.safetensors.
const VectorsTensor = "vectors"

// Vectors has the frozen content vectors of the items. Row i is the vector of item i. The numbers
// are in Data, or in half precision in Half.
type Vectors struct {
	Rows, Cols int
	Data       []float32
	Half       []uint16
	// Recent has the present popularity of the items, Rows x DegreeColumns, or is nil. It replaces
	// the last columns of a candidate. In a history they stay, so that a user without a new action
	// keeps the embedding.
	Recent []float32
	// Replaced has rows that ReadRow and ReadCandidate return in place of the stored ones, by item.
	Replaced map[int32][]float32
}

// Row returns the row of item i in Data.
func (v Vectors) Row(i int) []float32 { return v.Data[i*v.Cols : (i+1)*v.Cols : (i+1)*v.Cols] }

// ReadRow returns the vector of item i in either precision. It writes to scratch, which has room
// for a row, if the numbers are in half precision.
func (v Vectors) ReadRow(i int, scratch []float32) []float32 {
	if row, ok := v.Replaced[int32(i)]; ok {
		return row
	}
	if v.Half == nil {
		return v.Row(i)
	}
	for c, x := range v.Half[i*v.Cols : (i+1)*v.Cols] {
		scratch[c] = safetensors.FromHalf(x)
	}
	return scratch[:v.Cols]
}

// ReadCandidate is ReadRow for an item that is scored. It may write to scratch in either precision.
func (v Vectors) ReadCandidate(i int, scratch []float32) []float32 {
	row := v.ReadRow(i, scratch)
	if v.Recent == nil {
		return row
	}
	row = append(scratch[:0], row[:v.Cols-DegreeColumns]...)
	return append(row, v.Recent[i*DegreeColumns:][:DegreeColumns]...)
}

// bytes returns the memory of the numbers.
func (v Vectors) bytes() []byte {
	if v.Half != nil {
		return littleendian.Bytes(v.Half)
	}
	return littleendian.Bytes(v.Data)
}

// flatten returns a copy of the numbers in single precision, row by row.
func (v Vectors) flatten() []float32 {
	all, scratch := make([]float32, 0, v.Rows*v.Cols), make([]float32, v.Cols)
	for i := range v.Rows {
		all = append(all, v.ReadRow(i, scratch)...)
	}
	return all
}

// inHalfPrecision returns the vectors in half precision if that changes no number, and otherwise v.
func (v Vectors) inHalfPrecision() Vectors {
	if v.Half != nil {
		return v
	}
	half := make([]uint16, 0, len(v.Data))
	for _, x := range v.Data {
		h := safetensors.ToHalf(x)
		if math.Float32bits(safetensors.FromHalf(h)) != math.Float32bits(x) {
			return v
		}
		half = append(half, h)
	}
	return Vectors{Rows: v.Rows, Cols: v.Cols, Half: half}
}

// WriteVectors writes a safetensors file with one tensor, "vectors".
func WriteVectors(w io.Writer, v Vectors) error {
	data := safetensors.Data(safetensors.Float32s(v.Data))
	if v.Half != nil {
		data = safetensors.Float16s(v.Half)
	}
	f, err := safetensors.NewFile(nil,
		safetensors.Tensor{Name: VectorsTensor, Shape: []int{v.Rows, v.Cols}, Data: data})
	if err == nil {
		_, err = f.WriteTo(w)
	}
	if err != nil {
		return fmt.Errorf("write vectors: %w", err)
	}
	return nil
}

// WriteVectorsFile creates a file with the vectors.
func WriteVectorsFile(path string, v Vectors) error {
	f, err := os.Create(path)
	if err != nil {
		return fmt.Errorf("write vectors: %w", err)
	}
	return errors.Join(WriteVectors(f, v), f.Close())
}

// ReadVectors reads a safetensors file with a matrix of float32 or float16: the tensor "vectors",
// or the only tensor. The result is in single precision.
func ReadVectors(r io.Reader) (Vectors, error) {
	raw, err := io.ReadAll(r)
	if err != nil {
		return Vectors{}, fmt.Errorf("read vectors: %w", err)
	}
	v, err := parseVectors(raw)
	if err != nil {
		return Vectors{}, err
	}
	return Vectors{Rows: v.Rows, Cols: v.Cols, Data: v.flatten()}, nil
}

// parseVectors finds a matrix in the bytes of a safetensors file: the tensor "vectors", or the only
// tensor. Its type is float32 or float16. The result shares the memory of raw if its alignment
// allows that.
func parseVectors(raw []byte) (Vectors, error) {
	r, err := safetensors.NewReader(bytes.NewReader(raw), int64(len(raw)))
	if err != nil {
		return Vectors{}, fmt.Errorf("read vectors: %w", err)
	}
	all := r.Entries()
	i := slices.IndexFunc(all, func(e safetensors.Entry) bool { return e.Name == VectorsTensor || len(all) == 1 })
	if i < 0 {
		return Vectors{}, fmt.Errorf("read vectors: there is no tensor %q: want it, or only one tensor", VectorsTensor)
	}
	e := all[i]
	if e.Type != safetensors.F32 && e.Type != safetensors.F16 {
		return Vectors{}, fmt.Errorf("read vectors: dtype %q: want F32 or F16", e.Type)
	}
	if len(e.Shape) != 2 || e.Shape[0] < 1 || e.Shape[0] > maxCount || e.Shape[1] < 1 || e.Shape[1] > 1<<16 {
		return Vectors{}, fmt.Errorf("read vectors: shape %v: want [items, dimension]", e.Shape)
	}
	return newVectors(e.Shape[0], e.Shape[1], raw[r.DataOffset():][e.Begin:e.End]), nil
}

// newVectors returns the vectors whose numbers are the bytes of raw. Its length determines the
// precision.
func newVectors(rows, cols int, raw []byte) Vectors {
	v := Vectors{Rows: rows, Cols: cols}
	if len(raw) == 2*rows*cols {
		v.Half = numbersOf[uint16](raw)
	} else {
		v.Data = numbersOf[float32](raw)
	}
	return v
}
