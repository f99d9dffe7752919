package engine

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A state travels from one engine to another as a header and a body, in one of two formats.
//
// The body of a deviceState is words of 4 bytes: parameters, first moments, second moments,
// exponents. The sender answers StateHeader and ReadWords, and the receiver collects the words in a
// Transfer.
//
// A keeperState has no fixed size. Its body is packed: the file of checkpoints.OwnState.Pack, and
// then a byte for each exponent. Constants do not travel.

// stateAs returns the engine's state for a method that only one kind of state supports.
func stateAs[S modelState](e *Engine) (S, error) {
	s, ok := e.state.(S)
	if !ok {
		return s, fmt.Errorf("transfer state: that of the optimizer %s has the other format", e.what.Optimizer.Name)
	}
	return s, nil
}

// stateToSend is stateAs for a state that must be at the given step. The caller holds mu.
func stateToSend[S modelState](e *Engine, step ringleader.Step) (none S, _ error) {
	if e.step == NoState {
		return none, errors.New("this worker holds no state")
	}
	if e.step != step {
		return none, fmt.Errorf("this worker holds the state at step %d, not %d", e.step, step)
	}
	return stateAs[S](e)
}

// IsKept tells whether a training.Keeper holds the state. It then travels by PackState and
// UnpackState, not as words.
func (e *Engine) IsKept() bool {
	_, isKept := e.state.(*keeperState)
	return isKept
}

// StateHeader describes the state, which must be at the given step. Any goroutine may call it.
func (e *Engine) StateHeader(step ringleader.Step) (*rpcpb.StateHeader, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, err := stateToSend[*deviceState](e, step)
	if err != nil {
		return nil, err
	}
	m := e.meta(false)
	digest, err := s.transferDigest(m)
	return newHeader(m, digest, e.size), err
}

// StateWords returns the number of words of a state.
func (e *Engine) StateWords() int { return 3*e.size + e.exponents.count() }

// ReadWords copies words of the state, which must be at the given step, from the word with index
// first on. Any goroutine may call it.
func (e *Engine) ReadWords(step ringleader.Step, first int, into []float32) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, err := stateToSend[*deviceState](e, step)
	if err != nil {
		return err
	}
	for i, word := range exact.ExponentWords(e.exponents.forPass(false)) {
		if at := 3*e.size + i - first; at >= 0 && at < len(into) {
			into[at] = math.Float32frombits(word)
		}
	}
	return s.readVectors(first, into)
}

// Transfer is a state that arrives from other engines, in chunks.
type Transfer struct {
	engine *Engine
	state  *deviceState
	err    error // the engine has no deviceState
	// nil: the words go directly to the device. Otherwise the engine holds another state, which it
	// keeps until the new one has been verified.
	words []float32
}

// BeginTransfer makes the engine ready to receive a state.
func (e *Engine) BeginTransfer() *Transfer {
	t := &Transfer{engine: e}
	t.state, t.err = stateAs[*deviceState](e)
	if e.StateStep() != NoState {
		t.words = make([]float32, e.StateWords())
	}
	return t
}

// Place takes over a chunk of the words' bytes, from byte at on. Several goroutines may call it,
// for chunks that do not overlap, in any order.
func (t *Transfer) Place(at int, data []byte) {
	if t.words != nil {
		copy(littleendian.Bytes(t.words)[at:], data)
	} else if t.err == nil {
		t.overwrite(at, data)
	}
}

// Finish makes the words the engine's state, if the digest is right and the state is at the given
// step.
func (t *Transfer) Finish(h *rpcpb.StateHeader, step ringleader.Step) error {
	if t.err != nil {
		return t.err
	}
	e := t.engine
	if t.words != nil {
		sum := exact.HashFloats(t.words, 0) + exact.HashWords(scalarsOf(h).Words(), uint64(len(t.words)))
		if err := checkHeader(h, step, exact.FinishDigest(sum, step, e.digest)); err != nil {
			return err
		}
		t.overwrite(0, littleendian.Bytes(t.words))
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.scalars, e.step = scalarsOf(h), step
	digest, err := t.state.finishTransfer(e.meta(false))
	if err == nil {
		err = checkHeader(h, step, digest)
	}
	if err != nil {
		e.step = NoState
	}
	return err
}

// overwrite writes bytes of the words to the engine, from byte at on. The engine holds no state
// until Finish.
func (t *Transfer) overwrite(at int, data []byte) {
	e := t.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	e.step = NoState
	t.state.writeVectors(at, data)
	e.exponents.placeBytes(at-3*4*e.size, data)
}

// PackState returns the state, which must be at the given step. The bytes stay valid while training
// goes on. Any goroutine may call it.
func (e *Engine) PackState(step ringleader.Step) (*rpcpb.StateHeader, io.Reader, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, err := stateToSend[*keeperState](e, step)
	if err != nil {
		return nil, nil, err
	}
	m := e.meta(false)
	st, err := s.snapshot(m, nil)
	if err != nil {
		return nil, nil, err
	}
	file, err := st.Own.Pack()
	if err != nil {
		return nil, nil, err
	}
	header, exponents := newHeader(m, s.dumpDigest, e.size), littleendian.Bytes(st.Exponents)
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
	if err := checkHeader(h, step, digestOnHost(st, e.heartbeat)); err != nil {
		return err
	}
	return e.LoadState(st)
}

func newHeader(m stateMeta, digest ringleader.Digest, parameters int) *rpcpb.StateHeader {
	s := m.scalars
	return &rpcpb.StateHeader{
		Step: int64(m.step), Digest: digest.String(), Parameters: uint64(parameters),
		Beta1Power: s.Beta1Power, Beta2Power: s.Beta2Power, Ledger: s.Ledger, Users: s.Users, Tokens: s.Tokens,
		Positions: string(s.Positions), Validations: string(s.Validations),
	}
}

// checkHeader refuses a state whose step or digest differs from its header.
func checkHeader(h *rpcpb.StateHeader, step ringleader.Step, digest ringleader.Digest) error {
	if digest.String() != h.Digest || ringleader.Step(h.Step) != step {
		return fmt.Errorf("state at step %d with digest %s, announced %s at step %d", step, digest, h.Digest, h.Step)
	}
	return nil
}

func scalarsOf(h *rpcpb.StateHeader) checkpoints.Scalars {
	return checkpoints.Scalars{
		Beta1Power: h.Beta1Power, Beta2Power: h.Beta2Power, Ledger: h.Ledger, Users: h.Users, Tokens: h.Tokens,
		Positions: checkpoints.Positions(h.Positions), Validations: checkpoints.Validations(h.Validations),
	}
}
