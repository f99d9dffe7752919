package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// deviceState implements modelState with vectors on the device, which a built-in optimizer updates.
// devicefork.go has its forks.
//
// SGD and Lion have no second moment, so m2 is empty. In digests, checkpoints and transfers, their
// states have zeros in its place.
type deviceState struct {
	pool      *lanePool
	heartbeat *atomic.Uint64
	source    training.Source
	model     training.Model
	size      int // number of parameters
	settings  job.Optimizer
	optimizer *training.Optimizer

	params, m1, m2 device.F32
	isComplete     bool // no write has stopped half-way

	written      vectorHashes // taken when the vectors were written
	missingHash  uint64       // of the zeros that stand for an empty m2
	hashSums     device.U64   // of what an update writes: see training.State
	hashSumsHost []uint64     // room for a copy of hashSums

	staging sync.WaitGroup // snapshots on their way to the host: see BeginSnapshot

	offloaded *offloadedState // nil unless a program's GPU computes the updates
}

// vectorHashes are the parts of a state's digest that cover its vectors.
type vectorHashes struct{ params, moments uint64 }

// openDeviceState reserves the vectors. The caller closes the state after an error too.
func openDeviceState(what job.What, source training.Source, pool *lanePool, heartbeat *atomic.Uint64) (s *deviceState, err error) {
	m := source.Model()
	s = &deviceState{pool: pool, heartbeat: heartbeat, source: source, model: m, size: m.Size(), settings: what.Optimizer}
	if s.optimizer, err = training.NewOptimizer(s.settings, m.Tensors); err != nil {
		return s, err
	}
	allocMoment := device.Alloc[float32]
	if m.SharedMoments {
		allocMoment = device.AllocShared[float32]
	}
	if s.params, err = allocVector(pool.dev, &m); err == nil {
		s.m1, err = allocMoment(pool.dev, s.size)
	}
	if err == nil && s.settings.IsAdam() {
		s.m2, err = allocMoment(pool.dev, s.size)
	}
	if err != nil {
		return s, fmt.Errorf("reserve state of %d parameters: %w", s.size, err)
	}
	if s.hashSums, err = device.Alloc[uint64](pool.dev, s.optimizer.HashSums()); err != nil {
		return s, fmt.Errorf("reserve hashes of %d parameters: %w", s.size, err)
	}
	s.hashSumsHost = make([]uint64, s.hashSums.N)
	if s.m2.N == 0 {
		s.missingHash = pool.hashVector(s.m1, 2*uint64(s.size)) // m1 is still 0
	}
	return s, nil
}

func (s *deviceState) close() {
	s.staging.Wait()
	for _, vector := range []*device.F32{&s.params, &s.m1, &s.m2} {
		freeBuffer(s.pool.dev, vector)
	}
	freeBuffer(s.pool.dev, &s.hashSums)
}

// vectors returns the vectors in the order of digests and transfers.
func (s *deviceState) vectors() []device.F32 { return []device.F32{s.params, s.m1, s.m2} }

func (s *deviceState) holds() bool {
	return s.isComplete && (s.offloaded == nil || s.offloaded.updater.Holds())
}

func (s *deviceState) laneParams() device.F32 { return s.params }

func (s *deviceState) gradientLayout() ([]training.Tensor, []training.Span) {
	return s.model.Tensors, s.model.Spans
}

func (s *deviceState) init() (checkpoints.Scalars, error) {
	s.isComplete = false
	ops := s.pool.lanes[0].ops
	for _, vector := range s.vectors() {
		device.Zero(ops, vector)
	}
	params := device.View(s.pool.dev, s.params)
	if params == nil {
		params = make([]float32, s.size)
	}
	if err := s.source.Init(params); err != nil {
		return checkpoints.Scalars{}, &training.JobError{Err: fmt.Errorf("initialise parameters: %w", err)}
	}
	device.Upload(ops, s.params, params)
	return checkpoints.Scalars{Beta1Power: 1, Beta2Power: 1}, s.finishUpload(ops, 0)
}

func (s *deviceState) checkFits(st *checkpoints.State) error {
	if st.Own != nil {
		return refuseOptimizer(st, s.settings.Name)
	}
	if err := st.Match(s.namedTensors(nil)); err != nil {
		return &training.JobError{Err: err}
	}
	return nil
}

func (s *deviceState) load(st *checkpoints.State) error {
	ops := s.pool.lanes[0].ops
	for i, t := range s.model.Tensors {
		lo, hi := t.Offset, t.Offset+t.Len()
		device.Upload(ops, s.params.Slice(lo, hi), st.Params[i].Data)
		device.Upload(ops, s.m1.Slice(lo, hi), st.Moment1[i].Data)
		if s.m2.N > 0 {
			device.Upload(ops, s.m2.Slice(lo, hi), st.Moment2[i].Data)
		}
	}
	return s.finishUpload(ops, st.Step)
}

// finishUpload waits for the lane that uploads the state at a step, and hashes the vectors.
func (s *deviceState) finishUpload(ops device.Lane, step ringleader.Step) error {
	err := ops.Sync()
	s.written = s.hashVectors()
	err = errors.Join(err, s.pool.syncLanes())
	if s.isComplete = err == nil; err != nil {
		return fmt.Errorf("install state at step %d: %w", step, err)
	}
	s.resetOffloaded(step)
	return nil
}

func (s *deviceState) update(u stateUpdate) (norm float64, err error) {
	if s.offloaded != nil {
		return u.norm, s.updateOffloaded(u)
	}
	return u.norm, s.updateVectors(u)
}

func (s *deviceState) updateVectors(u stateUpdate) error {
	first := s.pool.lanes[0]
	u.statistics.writeMeans(first, s.params, u.examples) // the optimizer hashes them
	st := training.State{
		Params: s.params, Moment1: s.m1, Moment2: s.m2, Beta1Power: u.scalars.Beta1Power,
		Beta2Power: u.scalars.Beta2Power, Hashes: s.hashSums,
	}
	spread := func(n int, do func(l device.Lane, lo, hi int)) {
		s.pool.spreadOperators(n, func(l *lane, lo, hi int) { do(l.ops, lo, hi) })
	}
	if err := s.optimizer.UpdateWithNorm(spread, &st, u.Grad, u.norm, int64(u.Step), int64(s.model.Steps)); err != nil {
		return &training.JobError{Err: err} // the state is unchanged
	}
	device.Download(first.ops, s.hashSumsHost, s.hashSums)
	s.written = vectorHashes{}
	for pair := range slices.Chunk(s.hashSumsHost, 2) {
		s.written.params += pair[0]
		s.written.moments += pair[1]
	}
	if err := s.pool.syncLanes(); err != nil {
		s.isComplete = false
		return fmt.Errorf("update: %w", err)
	}
	u.scalars.Beta1Power, u.scalars.Beta2Power = st.Beta1Power, st.Beta2Power
	return nil
}

func (s *deviceState) learningRate(step ringleader.Step) (rate float64, known bool) {
	return training.LearningRate(s.settings, int64(step)-1, int64(s.model.Steps)), true
}

func (*deviceState) learningRateName() string { return "what.optimizer.lr" }

// stepDigest hashes the moments only in a thorough check. Otherwise it uses their hash from when
// they were written: a change of a moment then shows in the digest after the next step.
func (s *deviceState) stepDigest(m stateMeta, c memoryCheck) (ringleader.Digest, error) {
	if s.offloaded != nil {
		return s.offloadedDigest(m)
	}
	if c.thorough {
		return s.fullDigest(m, c)
	}
	return m.finishDigest(s.pool.hashVector(s.params, 0)+s.written.moments, s.size), nil
}

func (s *deviceState) fullDigest(m stateMeta, c memoryCheck) (digest ringleader.Digest, err error) {
	if err := s.fetch(); err != nil {
		return 0, err
	}
	c.thorough = c.thorough || s.offloaded != nil // no step reads this copy
	read := s.hashVectors()
	if Fenced && (read.moments != s.written.moments || c.thorough && read.params != s.written.params) {
		err = &ChangedError{m.step}
	}
	return m.finishDigest(read.params+read.moments, s.size), err
}

func (s *deviceState) hashVectors() vectorHashes { return s.hashVectorsWith(s.pool.hashVector) }

func (s *deviceState) hashVectorsWith(hash func(x device.F32, first uint64) uint64) vectorHashes {
	n := uint64(s.size)
	return vectorHashes{hash(s.params, 0), hash(s.m1, n) + hash(s.m2, 2*n) + s.missingHash}
}

func (s *deviceState) snapshot(m stateMeta, old *checkpoints.State) (*checkpoints.State, error) {
	if err := s.fetch(); err != nil {
		return nil, err
	}
	st := s.emptySnapshot(m)
	return st, s.downloadVectors(s.pool.copier, st, s.vectors(), old)
}

func (s *deviceState) emptySnapshot(m stateMeta) *checkpoints.State {
	return &checkpoints.State{Job: m.job, Step: m.step, Exponents: slices.Clone(m.exponents), Scalars: m.scalars, Frozen: s.model.Frozen}
}

// downloadVectors completes an empty snapshot, in the memory of old unless that is nil.
func (s *deviceState) downloadVectors(lane device.Lane, st *checkpoints.State, vectors []device.F32, old *checkpoints.State) error {
	if old == nil {
		old = &checkpoints.State{}
	}
	st.Params = s.copyVector(lane, vectors[0], old.Params)
	st.Moment1, st.Moment2 = s.copyVector(lane, vectors[1], old.Moment1), s.copyVector(lane, vectors[2], old.Moment2)
	return lane.Sync()
}

func (s *deviceState) beginEvaluation(_ context.Context, step ringleader.Step) (evaluator, error) {
	params, err := s.copyParams()
	return func(ctx context.Context) (training.Evaluation, error) {
		return s.source.Evaluate(training.WithStep(ctx, step), params)
	}, err
}

func (s *deviceState) copyParams() ([]checkpoints.Tensor, error) {
	if err := s.fetch(); err != nil {
		return nil, err
	}
	return s.copyVector(s.pool.copier, s.params, nil), s.pool.copier.Sync()
}

// copyElements is the size of one copy to the host, which advances the heartbeat. A whole vector of
// a large model takes longer than the hang deadline.
const copyElements = 1 << 24

// copyVector copies a vector to the host. It reuses the memory of old, if namedTensors has cut old
// from a vector of this size.
func (s *deviceState) copyVector(lane device.Lane, from device.F32, old []checkpoints.Tensor) []checkpoints.Tensor {
	var flat []float32
	if len(old) > 0 && cap(old[0].Data) >= s.size {
		flat = old[0].Data[:s.size]
	} else {
		flat = make([]float32, s.size)
	}
	for lo := 0; lo < s.size; lo += copyElements {
		downloadPart(lane, flat[lo:min(lo+copyElements, s.size)], from, lo)
	}
	return s.namedTensors(flat)
}

// downloadPart copies elements of a vector to the host, from element lo on.
func downloadPart(lane device.Lane, into []float32, vector device.F32, lo int) {
	if vector.N == 0 {
		clear(into)
		return
	}
	device.Download(lane, into, vector.Slice(lo, lo+len(into)))
}

// namedTensors cuts a flat vector into the model's tensors, which share its memory. The tensors of
// nil have no data.
func (s *deviceState) namedTensors(flat []float32) []checkpoints.Tensor {
	ts := make([]checkpoints.Tensor, len(s.model.Tensors))
	for i, t := range s.model.Tensors {
		if ts[i].Name, ts[i].Shape = t.Name, slices.Clone(t.Shape); flat != nil {
			ts[i].Data = flat[t.Offset : t.Offset+t.Len()]
		}
	}
	return ts
}

// transferDigest is stepDigest for any goroutine: it leaves the lanes that compute alone.
func (s *deviceState) transferDigest(m stateMeta) (ringleader.Digest, error) {
	if err := s.fetch(); err != nil {
		return 0, err
	}
	return m.finishDigest(s.pool.copier.Hash(s.params, 0)+s.written.moments, s.size), s.pool.copier.Sync()
}

// readVectors copies a part of the concatenated vectors to the host, from element first on. It
// leaves the elements of into that lie beyond them.
func (s *deviceState) readVectors(first int, into []float32) error {
	if err := s.fetch(); err != nil {
		return err
	}
	for i, vector := range s.vectors() {
		if lo, hi := max(first, i*s.size), min(first+len(into), (i+1)*s.size); lo < hi {
			downloadPart(s.pool.copier, into[lo-first:hi-first], vector, lo-i*s.size)
		}
	}
	return s.pool.copier.Sync()
}

// writeVectors copies bytes to the concatenated vectors, from byte at on, and ignores those that
// lie beyond them. finishTransfer completes the state.
func (s *deviceState) writeVectors(at int, data []byte) {
	s.isComplete = false
	for i, vector := range s.vectors() {
		start := 4 * s.size * i
		if lo, hi := max(at, start), min(at+len(data), start+vector.Bytes()); lo < hi {
			s.pool.copier.Upload(vector.Addr+uintptr(lo-start), unsafe.Pointer(&data[lo-at]), hi-lo)
		}
	}
}

// finishTransfer returns the digest of the state that writeVectors has written.
func (s *deviceState) finishTransfer(m stateMeta) (ringleader.Digest, error) {
	err := s.finishUpload(s.pool.copier, m.step)
	return m.finishDigest(s.written.params+s.written.moments, s.size), err
}
