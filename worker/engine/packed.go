package engine

import (
	"bytes"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// The state of a training.Keeper has no fixed size. It travels as a header and a file: that of
// checkpoints.OwnState.Pack, and behind it a byte for each exponent. Constants do not travel.

// IsKept tells whether a training.Keeper holds the state. It then travels by PackState and
// UnpackState, not as words.
func (e *Engine) IsKept() bool { return e.kept != nil }

// PackState returns the state, which must be at the given step. The bytes stay valid while training
// goes on. Any goroutine may call it.
func (e *Engine) PackState(step ringleader.Step) (*rpcpb.StateHeader, io.Reader, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	err := e.checkStep(step)
	if err == nil {
		err = e.dumpKept()
	}
	var file *safetensors.File
	if err == nil {
		file, err = e.kept.dump.Own.Pack()
	}
	if err != nil {
		return nil, nil, err
	}
	header, exponents := e.describeState(e.kept.digest), littleendian.Bytes(e.kept.dump.Exponents)
	header.PackedBytes, header.Exponents = uint64(file.Size()), uint64(len(exponents))
	return header, io.MultiReader(io.NewSectionReader(file, 0, file.Size()), bytes.NewReader(exponents)), nil
}

// UnpackState makes what PackState has returned the engine's state, if the digest is right and the
// state is at the given step.
func (e *Engine) UnpackState(h *rpcpb.StateHeader, r io.Reader, step ringleader.Step) error {
	own, err := checkpoints.UnpackOwnState(r, int64(h.PackedBytes))
	if err != nil {
		return err
	}
	rest, err := io.ReadAll(r)
	if err != nil {
		return fmt.Errorf("read exponents: %w", err)
	}
	st := &checkpoints.State{Job: e.digest, Step: step, Own: own, Scalars: scalarsOf(h), Exponents: make([]int8, len(rest))}
	copy(littleendian.Bytes(st.Exponents), rest)
	if err := checkHeader(h, step, e.digestState(st)); err != nil {
		return err
	}
	return e.restoreKept(st)
}
