// Package offload connects the engine to a GPU that belongs to another process, as the GPU of a
// PyTorch program does. That GPU can take over the work that follows an all-reduce. It computes the
// same bits as the host, so each member of a gang may choose for itself, in each step.
package offload

import (
	"errors"
	"os"

	"github.com/ringleader-dev/ringleader"
)

// Lane is implemented by the training.Gradients of a model with one lane.
type Lane interface {
	// Offloads returns what the lane's GPU can do. Either result may be nil.
	Offloads() (Averager, Updater)
}

// Place says who computes a result.
type Place int

// With OnBoth, the engine compares the two results and uses the host's.
const (
	OnHost Place = iota
	OnDevice
	OnBoth
)

// ErrOnHost says that the GPU has done nothing, and that the host must do the work instead.
var ErrOnHost = errors.New("the GPU leaves this work to the host")

// Averager turns summed words of 32 or 64 bits into the mean gradient, which stays on the GPU. Its
// lane's training.Adder must report exact totals for a sum that was empty.
type Averager interface {
	// BeginPass forgets the previous sum, and says where this step's mean should be computed.
	BeginPass(step ringleader.Step, buckets, bucketSize, wordBytes int) Place
	// MarkSummed says that a bucket's sum is in a file, at the offset of its elements. It stays
	// there until the next pass. MarkSummed does not block, and may be called during a shard.
	MarkSummed(bucket int, file *os.File)
	// Upload starts to copy the marked buckets to the GPU.
	Upload() error
	// TakeMean computes the mean once all buckets are marked. It may return ErrOnHost.
	TakeMean(Scaling) (Mean, error)
	// FetchSum writes the lane's words, if they have stayed on the GPU: see training.Words.MayStay.
	FetchSum() error
	// Distrust reports that the GPU and the host differ. From then on the host does the work.
	Distrust(step ringleader.Step, difference string)
}

// Scaling describes how words become floats: see exact.FromBlocks. Words of 64 bits need only
// Count: see exact.FromFixed.
type Scaling struct {
	Exponents []int8
	Fraction  int
	Count     int64
	// Blocks lists the blocks that have carries, and Carries has exact.BlockElements for each.
	Blocks  []int64
	Carries []int32
	// WithHash asks for Mean.Hash.
	WithHash bool
}

// Mean describes a mean gradient on the GPU.
type Mean struct {
	Totals      []int64 // of the uploaded words, by bucket
	SquaredNorm float64 // as exact.SquaredNorm defines it
	Hash        uint64
}

// Updater applies a built-in optimizer on the GPU. It caches the host's vectors there, and writes
// them back only when asked. Any goroutine may call its methods.
type Updater interface {
	// Reset says that the host has replaced the state. The files have the parameters and one or two
	// moments, and hash is their Hash.
	Reset(vectors []*os.File, hash uint64)
	// Holds is false if the GPU has failed while it had the only copy of the state.
	Holds() bool
	// Hash reads the vectors on the GPU. It may return ErrOnHost.
	Hash() (uint64, error)
	// Save brings the host's vectors up to date.
	Save() error
	// ChoosePlace says where the update of a step should be computed.
	ChoosePlace(step ringleader.Step) Place
	// Update returns the Hash of the new vectors. It may return ErrOnHost.
	Update(Update) (uint64, error)
	// Distrust is like Averager.Distrust. The host's vectors must be up to date.
	Distrust(step ringleader.Step, difference string)
}

// Scalars has the numbers of device.AdamW or device.Momentum, under the names that the Python file
// torch/optimizer.py uses. Each is exactly a float32.
type Scalars struct {
	Rule   string // adam, sgd or lion
	Common map[string]float64
	Ends   []int // of the runs of elements
	ByRun  map[string][]float64
}

// Update describes one update by a built-in optimizer.
type Update struct {
	Step       ringleader.Step
	Scalars    Scalars
	Statistics []float32 // replace the first parameters before the update
	HasMean    bool      // TakeMean has left the gradient on the GPU; else it is in Lane.Grad
	IsRepeated bool      // the host's vectors are up to date, and get the same update
}
