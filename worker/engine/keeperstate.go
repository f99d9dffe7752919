package engine

import (
	"context"
	"errors"
	"math"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"weak"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// keeperState implements modelState with a training.Keeper, which holds the state for a custom
// optimizer. No context interrupts the keeper's calls: it has deadlines of its own.
type keeperState struct {
	keeper training.Keeper
	keeperAbilities
	optimizer string // what.optimizer.name
	trained   int    // see training.Model
	heartbeat *atomic.Uint64

	written   training.Kept
	hasFailed bool // a call of the keeper, since the state was last replaced

	dump       *checkpoints.State // of the present step; nil: none yet
	dumpDigest ringleader.Digest

	dropped   weak.Pointer[checkpoints.State] // the last large dump
	sinceDrop int                             // steps
}

func newKeeperState(what job.What, m training.Model, a keeperAbilities, heartbeat *atomic.Uint64) *keeperState {
	return &keeperState{keeper: m.Keeper, keeperAbilities: a, optimizer: what.Optimizer.Name, trained: m.Trained, heartbeat: heartbeat}
}

// close does nothing: the keeper belongs to the source.
func (*keeperState) close() {}

func (s *keeperState) holds() bool { return !s.hasFailed && s.keeper.Holds() }

// laneParams is empty: the keeper gives the lanes their parameters.
func (*keeperState) laneParams() device.F32 { return device.F32{} }

func (s *keeperState) gradientLayout() ([]training.Tensor, []training.Span) {
	return s.written.Tensors, s.written.Spans
}

func (s *keeperState) init() (checkpoints.Scalars, error) {
	return checkpoints.Scalars{}, s.recordWrite(s.keeper.Restore(context.Background(), nil))
}

func (s *keeperState) checkFits(st *checkpoints.State) error {
	if st.Own == nil {
		return refuseOptimizer(st, s.optimizer)
	}
	return nil
}

func (s *keeperState) load(st *checkpoints.State) error {
	return s.recordWrite(s.keeper.Restore(context.Background(), st.Own))
}

// matchFork leaves the checkpoint as it is: only the keeper knows its tensors.
func (*keeperState) matchFork(_ context.Context, f training.Fork) (*checkpoints.State, []string, error) {
	return f.State, nil, nil
}

func (s *keeperState) fork(f training.Fork) error {
	if s.forker == nil {
		return refuseMissing("--fork", s.keeper, "Forker")
	}
	return s.recordWrite(s.forker.Fork(context.Background(), f))
}

func (s *keeperState) update(u stateUpdate) (norm float64, err error) {
	if err := s.recordWrite(s.keeper.Update(context.Background(), u.Update)); err != nil {
		return u.norm, err
	}
	return math.Hypot(u.norm, s.written.RowsNorm), nil
}

// recordWrite takes the results of a call in which the keeper has written a state.
func (s *keeperState) recordWrite(written training.Kept, err error) error {
	if s.hasFailed = err != nil && !errors.As(err, new(*training.UndoneError)); err == nil {
		s.written = written
		s.releaseDump()
	}
	return err
}

func (s *keeperState) learningRate(ringleader.Step) (rate float64, known bool) {
	return s.written.LearningRate, s.written.HasRate
}

func (*keeperState) learningRateName() string { return "the learning rate" }

// stepDigest covers the model. A change of the optimizer's state shows in the model after the next
// update.
func (s *keeperState) stepDigest(m stateMeta, c memoryCheck) (digest ringleader.Digest, err error) {
	hash := s.written.Hash
	if !c.shardHasFailed {
		hash, err = s.hashModel(m.step)
	}
	return m.finishDigest(hash, training.SizeOf(s.written.Tensors)), err
}

func (s *keeperState) fullDigest(m stateMeta, c memoryCheck) (ringleader.Digest, error) {
	if _, err := s.hashModel(m.step); err != nil {
		return 0, err
	}
	if !c.inPlace || s.hasher == nil || s.dump != nil {
		_, err := s.snapshot(m, nil)
		return s.dumpDigest, err
	}
	hash, err := s.hasher.HashState(context.Background())
	if err != nil {
		s.hasFailed = true
	}
	st := checkpoints.State{Job: m.job, Step: m.step, Exponents: m.exponents, Scalars: m.scalars}
	return st.DigestOfHashed(hash), err
}

// hashModel has the keeper hash the model, and compares the hash with that of the last write.
func (s *keeperState) hashModel(step ringleader.Step) (uint64, error) {
	hash, err := s.keeper.Hash(context.Background())
	if err != nil {
		s.hasFailed = true
	} else if Fenced && hash != s.written.Hash {
		err = &ChangedError{step}
	}
	return hash, err
}

// snapshot copies the state out of the keeper, once in a step, and sets dumpDigest.
func (s *keeperState) snapshot(m stateMeta, _ *checkpoints.State) (*checkpoints.State, error) {
	if s.dump != nil {
		return s.dump, nil
	}
	own, frozen, err := s.keeper.Dump(context.Background())
	if err != nil {
		return nil, err
	}
	s.dump = &checkpoints.State{
		Job: m.job, Step: m.step, Own: own, Frozen: frozen, Exponents: slices.Clone(m.exponents), Scalars: m.scalars,
	}
	s.dumpDigest = digestOnHost(s.dump, s.heartbeat)
	return s.dump, nil
}

// largeDump is a number of parameters. Above it, the engine forces a GC after copying the state.
// Without one, the heap would grow to twice the dump's size.
const largeDump = 1 << 24

// releaseDump drops the dump after the state has changed. A checkpoint may use a large one for some
// more steps, so garbage is collected after 1, 2, 4 and so on steps, until the dump is gone.
func (s *keeperState) releaseDump() {
	if s.dump != nil && max(training.SizeOf(s.written.Tensors), s.trained) >= largeDump {
		s.dropped, s.sinceDrop = weak.Make(s.dump), 0
	}
	s.dump = nil
	if s.sinceDrop++; s.sinceDrop&(s.sinceDrop-1) == 0 && s.dropped.Value() != nil {
		debug.FreeOSMemory()
	}
}

func (s *keeperState) beginEvaluation(ctx context.Context, step ringleader.Step) (evaluator, error) {
	evaluate, err := s.keeper.BeginEvaluation(training.WithStep(ctx, step))
	if err != nil {
		s.hasFailed = true
	}
	return evaluate, err
}
