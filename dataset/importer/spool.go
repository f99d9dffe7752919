package importer

import (
	"errors"
	"fmt"
	"math"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// spool collects the rows of a matrix on disk, in any order. As long as half precision changes no
// number, it keeps a copy in that.
type spool struct {
	rows, columns int
	written       int
	single, half  *os.File
	halves        []uint16 // of one row; nil once a number needs single precision
	mapped        []byte
}

func (s *spool) open(dir string, rows, columns int) (err error) {
	s.rows, s.columns, s.halves = rows, columns, make([]uint16, columns)
	if s.single, err = os.CreateTemp(dir, "vectors-"); err == nil {
		s.half, err = os.CreateTemp(dir, "vectors-")
	}
	return err
}

func (s *spool) writeRow(i int, row []float32) error {
	for c := 0; c < len(s.halves); c++ {
		if s.halves[c] = safetensors.ToHalf(row[c]); math.Float32bits(safetensors.FromHalf(s.halves[c])) != math.Float32bits(row[c]) {
			s.halves = nil
		}
	}
	s.written++
	_, err := s.single.WriteAt(littleendian.Bytes(row), 4*int64(i*s.columns))
	if err == nil {
		_, err = s.half.WriteAt(littleendian.Bytes(s.halves), 2*int64(i*s.columns))
	}
	return err
}

// copyRows returns the same vectors without Replaced rows. They are valid until close.
func (s *spool) copyRows(dir string, v dataset.Vectors) (dataset.Vectors, error) {
	err, scratch := s.open(dir, v.Rows, v.Cols), make([]float32, v.Cols)
	for i := 0; i < v.Rows && err == nil; i++ {
		err = s.writeRow(i, v.ReadRow(i, scratch))
	}
	if err != nil {
		return v, err
	}
	whole, err := s.mapRows()
	whole.Recent = v.Recent
	return whole, err
}

// mapRows returns the matrix when all rows are written. It is valid until close.
func (s *spool) mapRows() (v dataset.Vectors, err error) {
	if s.written != s.rows {
		return v, fmt.Errorf("%d vectors for %d items: want one for each", s.written, s.rows)
	}
	file, width, n := s.single, 4, s.rows*s.columns
	if s.halves != nil {
		file, width = s.half, 2
	}
	if s.mapped, err = unix.Mmap(int(file.Fd()), 0, width*n, unix.PROT_READ, unix.MAP_SHARED); err != nil {
		return v, err
	}
	if v.Rows, v.Cols = s.rows, s.columns; s.halves != nil {
		v.Half = unsafe.Slice((*uint16)(unsafe.Pointer(&s.mapped[0])), n)
	} else {
		v.Data = unsafe.Slice((*float32)(unsafe.Pointer(&s.mapped[0])), n)
	}
	return v, nil
}

// close removes the files. It may be called at any time, and again.
func (s *spool) close() (err error) {
	if s.mapped != nil {
		err = unix.Munmap(s.mapped)
	}
	for _, f := range []*os.File{s.single, s.half} {
		if f != nil {
			err = errors.Join(err, f.Close(), os.Remove(f.Name()))
		}
	}
	*s = spool{}
	return err
}
