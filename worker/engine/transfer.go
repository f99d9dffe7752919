package engine

import (
	"errors"
	"fmt"
	"math"
	"unsafe"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/device"
	"github.com/ringleader-dev/ringleader/exact"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A state travels from one engine to another as a header and its words: parameters, first moments,
// second moments, exponents. The sender answers StateHeader and ReadWords. The receiver collects
// the words in a Transfer.

// StateHeader describes the state, which must be at the given step. Any goroutine may call it.
func (e *Engine) StateHeader(step ringleader.Step) (*rpcpb.StateHeader, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := e.checkStep(step); err != nil {
		return nil, err
	}
	digest := e.finishDigest(stateHash{e.copier.Hash(e.params, 0), e.written.moments}, false)
	return e.describeState(digest), e.copier.Sync()
}

func (e *Engine) describeState(digest ringleader.Digest) *rpcpb.StateHeader {
	s := e.scalars
	return &rpcpb.StateHeader{Step: int64(e.step), Digest: digest.String(), Parameters: uint64(e.size),
		Beta1Power: s.Beta1Power, Beta2Power: s.Beta2Power, Ledger: s.Ledger, Users: s.Users, Tokens: s.Tokens,
		Positions: string(s.Positions), Validations: string(s.Validations)}
}

func (e *Engine) checkStep(step ringleader.Step) error {
	if e.step == NoState {
		return errors.New("this worker holds no state")
	}
	if e.step != step {
		return fmt.Errorf("this worker holds the state at step %d, not %d", e.step, step)
	}
	return nil
}

// StateWords returns the number of words of a state.
func (e *Engine) StateWords() int { return 3*e.size + e.exponents.count() }

// ReadWords copies words of the state, which must be at the given step, from the word with index
// first on. Any goroutine may call it.
func (e *Engine) ReadWords(step ringleader.Step, first int, into []float32) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := e.checkStep(step); err != nil {
		return err
	}
	n := e.size
	for i, v := range []device.F32{e.params, e.m1, e.m2} {
		lo, hi := max(first, i*n), min(first+len(into), (i+1)*n)
		if lo < hi {
			e.downloadPart(into[lo-first:hi-first], v, lo-i*n)
		}
	}
	for i, word := range e.exponents.words(false) {
		if at := 3*n + i - first; at >= 0 && at < len(into) {
			into[at] = math.Float32frombits(word)
		}
	}
	return e.copier.Sync()
}

// Transfer is a state that arrives from other engines, in chunks.
type Transfer struct {
	engine *Engine
	// nil: the words go directly to the device. Otherwise the engine holds another state, which it
	// keeps until the new one has been verified.
	words []float32
}

// BeginTransfer makes the engine ready to receive a state.
func (e *Engine) BeginTransfer() *Transfer {
	t := &Transfer{engine: e}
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
		return
	}
	t.engine.placeBytes(at, data)
}

// Finish makes the words the engine's state, if the digest is right and the state is at the given
// step.
func (t *Transfer) Finish(h *rpcpb.StateHeader, step ringleader.Step) error {
	if t.words != nil {
		sum := exact.HashFloats(t.words, 0) + exact.HashWords(scalarsOf(h).Words(), uint64(len(t.words)))
		if err := checkHeader(h, step, exact.FinishDigest(sum, step, t.engine.digest)); err != nil {
			return err
		}
		t.engine.placeBytes(0, littleendian.Bytes(t.words))
	}
	return t.engine.adoptState(h, step)
}

// placeBytes writes bytes of a state's words to the device, from byte at on. The engine holds no
// state until adoptState.
func (e *Engine) placeBytes(at int, data []byte) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.step = NoState
	n := 4 * e.size
	for i, v := range []device.F32{e.params, e.m1, e.m2} {
		lo, hi := max(at, i*n), min(at+len(data), i*n+v.Bytes())
		if lo < hi {
			e.copier.Upload(v.Addr+uintptr(lo-i*n), unsafe.Pointer(&data[lo-at]), hi-lo)
		}
	}
	e.exponents.placeBytes(at-3*n, data)
}

// adoptState makes the words on the device the state, if they have the header's digest.
func (e *Engine) adoptState(h *rpcpb.StateHeader, step ringleader.Step) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	err := e.copier.Sync()
	e.scalars, e.step = scalarsOf(h), step
	e.written = e.hashState()
	if err = errors.Join(err, e.syncLanes()); err == nil {
		err = checkHeader(h, step, e.finishDigest(e.written, false))
	}
	if err != nil {
		e.step = NoState
	}
	return err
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
