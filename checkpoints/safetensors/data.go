// Package safetensors writes and reads the safetensors format: an 8-byte little-endian length, a
// JSON header of that length with the element type, shape and place of every tensor, and then the
// bytes of the tensors, without gaps.
//
// Writing is deterministic: the same tensors give the same bytes. It needs no second copy of the
// tensors. Reading is strict and works on streams.
package safetensors

import (
	"encoding/binary"

	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// DType is the element type of a tensor, in the spelling of the format.
type DType string

// The element types that this package knows.
const (
	I8  DType = "I8"
	F16 DType = "F16" // IEEE half precision, stored as bits
	F32 DType = "F32"
	F64 DType = "F64"
	I64 DType = "I64"
	U64 DType = "U64"

	// These have no Data but Raw.
	Bool   DType = "BOOL"
	U8     DType = "U8"
	F8E4M3 DType = "F8_E4M3"
	F8E5M2 DType = "F8_E5M2"
	I16    DType = "I16"
	U16    DType = "U16"
	BF16   DType = "BF16"
	I32    DType = "I32"
	U32    DType = "U32"
	C64    DType = "C64" // two F32
)

// Size returns the number of bytes of one element, or 0 for an unknown type.
func (d DType) Size() int {
	switch d {
	case I8, Bool, U8, F8E4M3, F8E5M2:
		return 1
	case F16, I16, U16, BF16:
		return 2
	case F32, I32, U32:
		return 4
	case F64, I64, U64, C64:
		return 8
	}
	return 0
}

// Data holds the elements of a tensor, row-major. It is one of Int8s, Float16s, Float32s, Float64s,
// Int64s, Uint64s and Raw.
type Data interface {
	Type() DType
	Len() int
	bytes() []byte // the memory of the elements, which is their encoding
}

// The implementations of Data.
type (
	Int8s    []int8
	Float16s []uint16 // bits of IEEE half precision
	Float32s []float32
	Float64s []float64
	Int64s   []int64
	Uint64s  []uint64
)

// Raw is Data of any known type, as its encoding.
type Raw struct {
	DType DType
	Bytes []byte
}

func (x Raw) Type() DType   { return x.DType }
func (x Raw) Len() int      { return len(x.Bytes) / max(x.DType.Size(), 1) }
func (x Raw) bytes() []byte { return x.Bytes }

var little = binary.LittleEndian

func (Int8s) Type() DType    { return I8 }
func (Float16s) Type() DType { return F16 }
func (Float32s) Type() DType { return F32 }
func (Float64s) Type() DType { return F64 }
func (Int64s) Type() DType   { return I64 }
func (Uint64s) Type() DType  { return U64 }

func (x Int8s) Len() int    { return len(x) }
func (x Float16s) Len() int { return len(x) }
func (x Float32s) Len() int { return len(x) }
func (x Float64s) Len() int { return len(x) }
func (x Int64s) Len() int   { return len(x) }
func (x Uint64s) Len() int  { return len(x) }

func (x Int8s) bytes() []byte    { return littleendian.Bytes(x) }
func (x Float16s) bytes() []byte { return littleendian.Bytes(x) }
func (x Float32s) bytes() []byte { return littleendian.Bytes(x) }
func (x Float64s) bytes() []byte { return littleendian.Bytes(x) }
func (x Int64s) bytes() []byte   { return littleendian.Bytes(x) }
func (x Uint64s) bytes() []byte  { return littleendian.Bytes(x) }
