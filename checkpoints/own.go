package checkpoints

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
)

// OwnState is the state of a program that has its own optimizer. Only the program knows what the
// tensors mean. It does not change after it was made.
type OwnState struct {
	Model     []RawTensor // under the names of the model; without the Constants of Frozen
	Optimizer []RawTensor // their names begin with OptimizerPrefix
	// Tree is JSON with all that is no tensor. A state without it has only weights, and is at
	// step 0.
	Tree string
}

// RawTensor is a named array of any element type, row-major and little-endian.
type RawTensor struct {
	Name  string            `json:"name"`
	Type  safetensors.DType `json:"dtype"`
	Shape []int             `json:"shape"`
	Data  []byte            `json:"data"`
}

// OptimizerPrefix begins the names of the tensors of a program's optimizer.
const OptimizerPrefix = "optimizer/"

// treeKey is the name of the tree in the metadata of a packed state.
const treeKey = "tree"

func (t RawTensor) forFile() safetensors.Tensor {
	return safetensors.Tensor{Name: t.Name, Shape: t.Shape, Data: safetensors.Raw{DType: t.Type, Bytes: t.Data}}
}

func rawsForFile(raws []RawTensor) (list []safetensors.Tensor) {
	for _, t := range raws {
		list = append(list, t.forFile())
	}
	return list
}

// Pack returns the state as one safetensors file, in which it travels between processes.
func (s *OwnState) Pack() (*safetensors.File, error) {
	return safetensors.NewFile(map[string]string{treeKey: s.Tree}, rawsForFile(slices.Concat(s.Model, s.Optimizer))...)
}

// UnpackOwnState reads a file of size bytes that has the form of Pack. Errors about the content
// wrap safetensors.ErrFormat.
func UnpackOwnState(r io.Reader, size int64) (*OwnState, error) {
	file, err := safetensors.NewReader(r, size)
	if err != nil {
		return nil, fmt.Errorf("read state: %w", err)
	}
	s := &OwnState{Tree: file.Metadata()[treeKey]}
	for _, e := range file.Entries() {
		t, err := readRaw(file, e)
		if err != nil {
			return nil, fmt.Errorf("read state: %w", err)
		}
		s.add(t)
	}
	return s, nil
}

func (s *OwnState) add(t RawTensor) {
	if strings.HasPrefix(t.Name, OptimizerPrefix) {
		s.Optimizer = append(s.Optimizer, t)
	} else {
		s.Model = append(s.Model, t)
	}
}

// readRaw reads the next tensor of a file, whose entry is e.
func readRaw(file *safetensors.Reader, e safetensors.Entry) (RawTensor, error) {
	t := RawTensor{Name: e.Name, Type: e.Type, Shape: e.Shape, Data: make([]byte, e.End-e.Begin)}
	return t, file.Read(safetensors.Raw{DType: e.Type, Bytes: t.Data})
}

// floats returns the float32 tensors of the model. They share the memory of the state.
func (s *OwnState) floats() (list []Tensor) {
	for _, t := range s.Model {
		if t.Type == safetensors.F32 {
			data := unsafe.Slice((*float32)(unsafe.Pointer(unsafe.SliceData(t.Data))), len(t.Data)/4)
			list = append(list, Tensor{Name: t.Name, Shape: t.Shape, Data: data})
		}
	}
	return list
}

// hash returns the sum of the hashes of the tensors and of the tree, mod 2^64. So the order of the
// tensors does not count.
func (s *OwnState) hash() uint64 {
	var sum atomic.Uint64
	var threads errgroup.Group
	threads.SetLimit(runtime.GOMAXPROCS(0))
	for _, t := range slices.Concat(s.Model, s.Optimizer) {
		threads.Go(func() error {
			h := beginHash(t.Name, t.Type, t.Shape)
			h.Write(t.Data)
			sum.Add(endHash(h))
			return nil
		})
	}
	_ = threads.Wait() // no thread has an error
	return sum.Load() + hashTree(s.Tree)
}

// beginHash returns the hash of a tensor without its elements.
func beginHash(name string, dtype safetensors.DType, shape []int) hash.Hash {
	h := sha256.New()
	fmt.Fprintf(h, "%s\x00%s\x00%v\x00", name, dtype, shape)
	return h
}

func endHash(h hash.Hash) uint64 { return binary.BigEndian.Uint64(h.Sum(nil)) }

func hashTree(tree string) uint64 {
	sum := sha256.Sum256([]byte(tree))
	return binary.BigEndian.Uint64(sum[:])
}

// readOwnTensor reads a tensor of an OwnState, whose entry is e.
func (l *loader) readOwnTensor(file *safetensors.Reader, e safetensors.Entry) (err error) {
	h := beginHash(e.Name, e.Type, e.Shape)
	if l.keep {
		var t RawTensor
		t, err = readRaw(file, e)
		h.Write(t.Data)
		l.st.Own.add(t)
	} else {
		err = file.Copy(h)
	}
	l.sum += endHash(h)
	return err
}

// readTree reads the file TreeName.
func (l *loader) readTree(r io.Reader) error {
	var text strings.Builder
	_, err := io.Copy(&text, r)
	l.st.Own.Tree = text.String()
	l.sum += hashTree(l.st.Own.Tree)
	return err
}
