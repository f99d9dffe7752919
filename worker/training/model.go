package training

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Model describes a flat vector of parameters, and how the trainer must treat it.
type Model struct {
	// Tensors follow one another without gaps, in canonical order.
	Tensors []Tensor
	// Spans divide the vector into the ranges that a backward pass completes one after the other.
	// Finished spans are summed over workers while the others are computed. An Adder may find
	// another order: see Words.Complete.
	Spans []Span
	Steps ringleader.Step // of the whole job
	Notes []string        // what the user should know about the model
	// Inputs says what the model reads, for checkpoints.Manifest. It may be empty.
	Inputs json.RawMessage
	// DataFiles are the files that a program has read, and that no digest covers.
	DataFiles []checkpoints.DataFile
	// Written are the files that the job is known to have written, and which are not its inputs.
	Written checkpoints.Written
	// StoredDataFiles would be DataFiles, but the job has a copy of them.
	StoredDataFiles []checkpoints.DataFile
	// HostProbe describes the arithmetic of a program's CPU, for checkpoints. It may be empty.
	HostProbe string

	// LoadsInTurns says that the workers of a machine open the source one after another.
	LoadsInTurns bool
	// SharedMemory says that other processes compute the gradients: parameters and gradients must
	// lie in memory which they can map. See device.Sharer.
	SharedMemory bool
	// Outliers says that a gradient may grow by orders of magnitude from one step to the next, as
	// those of embeddings do when a rare token comes. The reductions exact32 and exact16 then send
	// more bits of such elements, where they would compute the step again.
	Outliers bool
	// EvaluatesLast says that the last step is evaluated also without how.evaluate.every.
	EvaluatesLast bool
	// ValidateEvery is what.validate.every in steps; 0: the job has no validations.
	ValidateEvery ringleader.Step
	// ValidateFrom is the step from which ValidateEvery counts, such as that of job.FirstEpoch.
	ValidateFrom ringleader.Step
	// ValidateAt, unless it is empty, has the only steps of each period of ValidateEvery that have
	// a validation. They are in ascending order, and the period's last step counts as 0.
	ValidateAt []ringleader.Step
	// EvaluateStored, if it is not nil, scores the state of a checkpoint while training goes on. A
	// model without a Keeper needs none: Source.Evaluate does that.
	EvaluateStored func(context.Context, *checkpoints.State) (Evaluation, error)
	// Finish, if it is not nil, is called on one worker after the last step and its evaluation. The
	// job ends only when it has returned.
	Finish func()
	// FlushLog, if it is not nil, logs what the source holds back, such as an unfinished line. The
	// job's log may end before the source is closed.
	FlushLog func()
	// PrepareInit, if it is not nil, does the slow part of making the state at step 0 in advance.
	// Unlike Source.Init it can be cancelled. If it fails, making the state repeats the work.
	PrepareInit func(context.Context) error

	// Keeper, if it is not nil, holds and updates the state. The source then needs no Init and no
	// Evaluate, and its lanes get no Params. It needs SharedMemory and Figures.
	Keeper Keeper
	// OneLane says that gradients are computed one after the other, on the device's first lane.
	OneLane bool
	// SharedMoments is SharedMemory for the moments of a built-in optimizer.
	SharedMoments bool
	// ObserveStep, which may be nil, gets the time of each step, and of the update within it.
	ObserveStep func(step, update time.Duration)
	// SteadyLanes says that a lane gets the same shards in each pass, while the worker's stay.
	SteadyLanes bool
	// Tables says that shards have Result.Rows. It needs a TableKeeper.
	Tables bool
	// Trained is the number of trained parameters, if tables have some that Tensors lack; else 0.
	Trained int
	// Joint says that the loss sees the examples of all shards. It needs a Keeper, SteadyLanes, and
	// Gradients that implement Encoder.
	Joint bool
	// Frozen is what checkpoints have beside Tensors; nil: nothing.
	Frozen *checkpoints.Frozen
	// Figures, if it is not nil, returns further points of the curves for a step, by name. It gets
	// Result.Extra by shard, and the sum of the counts. Only then do extras reach other workers.
	Figures func(extras []string, count int64) map[string]float64
	// Seek, if it is not nil, makes Result.Position part of the state. The trainer calls it before
	// the gradients of a step, with the position of each shard. The first positions are zero.
	// A shard without a Result.Position stays where it is.
	Seek func(positions []checkpoints.Position)
	// FirstPositions, if it is not nil, takes the place of the first positions.
	FirstPositions []checkpoints.Position
	// ForkPositions, if it is not nil, returns the positions with which a fork begins.
	ForkPositions func(Fork) (checkpoints.Positions, error)
	// HasEnded, if it is not nil, tells by the state whether the job has made its last step, so all
	// members learn that in the same step. Steps is then only the length of schedules, and may be
	// 0.
	HasEnded func(checkpoints.Scalars) bool
	// Stopped, if it is not nil, returns why the state that the Keeper has written last ends the
	// job, or "". Any goroutine may call it.
	Stopped func() string
	// Marked, if it is not nil, is set on all members by the end of a step in which one has it set.
	// It is no part of the state.
	Marked *atomic.Bool
	// Growing names the tensors that may have more rows than in the source of a fork.
	Growing []string

	// The settings of the job that decide how much memory the state needs, and how much a lane
	// needs for a shard. Errors name them when a device has too little memory.
	StateSettings, ShardSettings string
	// EarlyOverflow says what to do about a gradient that overflows in the first steps, when the
	// learning rate is not to blame. It may be empty.
	EarlyOverflow string
	// NameExamples, if it is not nil, lists the examples of a shard at a step, for an error. The
	// text may be empty.
	NameExamples func(step ringleader.Step, s ringleader.Shard) string
}

// Size returns the number of parameters, which is the length of the flat vector.
func (m *Model) Size() int { return SizeOf(m.Tensors) }

// Tensor is a named part of the flat vector of parameters. Moments and gradients have the same
// parts. Elements are row-major. A linear map of I inputs and O outputs has the shape [O, I].
type Tensor struct {
	Name   string
	Shape  []int
	Offset int  // of the first element
	Decay  bool // weight decay applies
	// Statistic marks a running statistic, as batch normalization has. A shard writes its new value
	// in the place of a gradient. The update takes the mean over the shards, weighted by their
	// examples. Statistics have no decay, come before all other tensors, and lie in the last span.
	Statistic bool
}

// Statistics returns the tensors that are running statistics.
func Statistics(ts []Tensor) []Tensor {
	n := 0
	for n < len(ts) && ts[n].Statistic {
		n++
	}
	return ts[:n]
}

// Len returns the number of elements.
func (t Tensor) Len() int {
	n := 1
	for _, d := range t.Shape {
		n *= d
	}
	return n
}

// SizeOf returns the length of the flat vector that has these tensors.
func SizeOf(ts []Tensor) int {
	if len(ts) == 0 {
		return 0
	}
	last := ts[len(ts)-1]
	return last.Offset + last.Len()
}

// Span is a range of the flat vector: elements Lo..Hi-1.
type Span struct{ Lo, Hi int }

// Group is a part of a network, for tables of parameters.
type Group struct {
	Name       string
	Tensors    []Tensor
	Parameters int
}

// GroupTensors joins neighbouring tensors to which nameOf gives the same name. A nil nameOf takes
// the name up to the first dot.
func GroupTensors(ts []Tensor, nameOf func(tensor string) string) []Group {
	if nameOf == nil {
		nameOf = func(tensor string) string { name, _, _ := strings.Cut(tensor, "."); return name }
	}
	var list []Group
	for _, t := range ts {
		name := nameOf(t.Name)
		if n := len(list); n == 0 || list[n-1].Name != name {
			list = append(list, Group{Name: name})
		}
		g := &list[len(list)-1]
		g.Tensors, g.Parameters = append(g.Tensors, t), g.Parameters+t.Len()
	}
	return list
}

// Validates tells whether the state of a step has a validation.
func (m Model) Validates(step ringleader.Step) bool {
	if m.ValidateEvery <= 0 || step <= 0 || step < m.ValidateFrom {
		return false
	}
	place := (step - m.ValidateFrom) % m.ValidateEvery
	if len(m.ValidateAt) == 0 {
		return place == 0
	}
	_, found := slices.BinarySearch(m.ValidateAt, place)
	return found
}
