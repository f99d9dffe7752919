package checkpoints

import (
	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// State is everything on the host that the next step reads and that is neither in the job nor in
// the data. The order of the tensors is canonical: the digest, the transfer to a joining worker and
// the files of a checkpoint depend on it.
type State struct {
	Job     ringleader.Digest // digest of the job's "what"
	Step    ringleader.Step
	Params  []Tensor // parameters, in the model's order
	Moment1 []Tensor // Adam's m, names and shapes as Params
	Moment2 []Tensor // Adam's v
	// Exponents scale the blocks of the gradient (exact.BlockElements) in the next step. Only jobs
	// whose reduction needs them have exponents.
	Exponents []int8
	Scalars   Scalars

	// Own is the state of a program that has its own optimizer, or nil. With it there are no
	// moments, and Params does not count: Load sets it to the float32 tensors of Own.Model.
	Own *OwnState
	// Frozen is the rest of the model, for Plan; it may be nil. Load leaves it out.
	Frozen *Frozen
}

// ModelTensors returns the tensors of the model that the state has. They share its memory.
func (s *State) ModelTensors() []RawTensor {
	if s.Own != nil {
		return s.Own.Model
	}
	list := make([]RawTensor, 0, len(s.Params))
	for _, p := range s.Params {
		list = append(list, RawTensor{p.Name, safetensors.F32, p.Shape, littleendian.Bytes(p.Data)})
	}
	return list
}

// Tensor is a named float32 array, row-major.
type Tensor struct {
	Name  string
	Shape []int
	Data  []float32
}

// Scalars are the counters of a state. They are the last words of the digest, in this order, low
// word first.
type Scalars struct {
	Beta1Power float64 // running product beta1^t
	Beta2Power float64
	Ledger     uint64 // sum over trained (user, step) of H(user, step) mod 2^64
	Users      uint64 // user visits trained so far
	Tokens     uint64
	Positions  Positions // empty unless the job reads a stream
	// empty unless the job has what.stop, and has validated a step
	Validations Validations
}
