package engine

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/training"
)

// StateStep returns the completed steps of the state, or NoState.
func (e *Engine) StateStep() ringleader.Step {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.step
}

// Scalars returns the numbers that belong to the state, such as the users trained so far.
func (e *Engine) Scalars() checkpoints.Scalars {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.scalars
}

// DropState gives up the state and keeps the memory for the next one.
func (e *Engine) DropState() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.step = NoState
}

// InitialiseState makes the state at step 0, which is a pure function of the job.
func (e *Engine) InitialiseState() error {
	params := make([]float32, e.size)
	if err := e.source.Init(params); err != nil {
		return &training.JobError{Err: fmt.Errorf("initialise parameters: %w", err)}
	}
	zero := make([]float32, len(params))
	return e.installState(params, zero, zero, nil, checkpoints.Scalars{Beta1Power: 1, Beta2Power: 1}, 0)
}

// LoadState replaces the state by the state of a checkpoint. A checkpoint of another job (a fork)
// may lack exponents, or have exponents that this job does not need.
func (e *Engine) LoadState(st *checkpoints.State) error {
	if err := st.Match(e.namedTensors(make([]float32, e.size))); err != nil {
		return &training.JobError{Err: err}
	}
	return e.installState(flattenTensors(st.Params), flattenTensors(st.Moment1),
		flattenTensors(st.Moment2), st.Exponents, st.Scalars, st.Step)
}

func (e *Engine) installState(
	params, m1, m2 []float32, exponents []int8, s checkpoints.Scalars, step ringleader.Step,
) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	ops := e.lanes[0].ops
	device.Upload(ops, e.params, params)
	device.Upload(ops, e.m1, m1)
	device.Upload(ops, e.m2, m2)
	e.exponents.installState(exponents)
	e.scalars, e.step = s, NoState
	err := ops.Sync()
	e.written = e.hashState()
	if err = errors.Join(err, e.syncLanes()); err != nil {
		return fmt.Errorf("install state at step %d: %w", step, err)
	}
	e.step = step
	return nil
}

// Snapshot copies the state to the host. Training waits only for this part of a checkpoint. The
// copy reuses the memory of old, a snapshot that is no longer needed, or nil: to get new memory
// from the system takes longer than the copy. Any goroutine may call Snapshot.
func (e *Engine) Snapshot(old *checkpoints.State) (*checkpoints.State, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.step == NoState {
		return nil, errors.New("copy state: this worker holds none")
	}
	if old == nil {
		old = &checkpoints.State{}
	}
	copyVector := func(from device.F32, old []checkpoints.Tensor) []checkpoints.Tensor {
		flat := wholeVector(old, from.N)
		device.Download(e.copier, flat, from)
		return e.namedTensors(flat)
	}
	return &checkpoints.State{
		Job: e.digest, Step: e.step, Exponents: e.exponents.cloneState(), Scalars: e.scalars,
		Params: copyVector(e.params, old.Params), Moment1: copyVector(e.m1, old.Moment1),
		Moment2: copyVector(e.m2, old.Moment2),
	}, e.copier.Sync()
}

// wholeVector returns the vector of n elements that namedTensors has cut into the tensors, or a new
// vector if they are no such tensors.
func wholeVector(ts []checkpoints.Tensor, n int) []float32 {
	if len(ts) > 0 && cap(ts[0].Data) >= n {
		return ts[0].Data[:n]
	}
	return make([]float32, n)
}

// namedTensors cuts a flat vector into the model's tensors, which share its memory.
func (e *Engine) namedTensors(flat []float32) []checkpoints.Tensor {
	var ts []checkpoints.Tensor
	for _, t := range e.model.Tensors {
		ts = append(ts, checkpoints.Tensor{
			Name: t.Name, Shape: slices.Clone(t.Shape), Data: flat[t.Offset : t.Offset+t.Len()],
		})
	}
	return ts
}

func flattenTensors(ts []checkpoints.Tensor) []float32 {
	var flat []float32
	for _, t := range ts {
		flat = append(flat, t.Data...)
	}
	return flat
}
