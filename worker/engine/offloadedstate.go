package engine

import (
	"errors"
	"os"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/training"
	"github.com/ringleader-dev/ringleader/worker/training/offload"
)

// offloadedState is the part of a deviceState whose updates a program's GPU computes. The vectors
// of the deviceState then fall behind, so whoever reads them calls fetch first.
type offloadedState struct {
	updater offload.Updater
	step    ringleader.Step
	hash    uint64 // the offload.Hash of the state when it was written
	isAhead bool   // the GPU has updated the state since deviceState.written was set
}

// resetOffloaded tells the GPU, if there is one, that the host has written the state of a step.
func (s *deviceState) resetOffloaded(step ringleader.Step) {
	updater := s.pool.lanes[0].updater
	if updater == nil {
		return
	}
	var files []*os.File
	for _, vector := range s.usedVectors() {
		files = append(files, device.SharedFile(s.pool.dev, vector))
	}
	s.offloaded = &offloadedState{updater: updater, step: step, hash: s.hashAsOffloaded()}
	updater.Reset(files, s.offloaded.hash)
}

func (s *deviceState) usedVectors() []device.F32 {
	if s.m2.N == 0 {
		return s.vectors()[:2]
	}
	return s.vectors()
}

func (s *deviceState) hashAsOffloaded() (hash uint64) {
	var views [][]float32
	for _, vector := range s.usedVectors() {
		views = append(views, device.View(s.pool.dev, vector))
	}
	beatDuring(s.heartbeat, func() { hash = offload.Hash(views...) })
	return hash
}

// fetch brings the vectors up to date, and verifies the copy. It uses no lane that computes.
func (s *deviceState) fetch() error {
	o := s.offloaded
	if o == nil || !o.isAhead {
		return nil
	}
	if err := o.updater.Save(); err != nil {
		return err
	}
	beatDuring(s.heartbeat, func() { s.written = s.hashVectorsWith(s.pool.copier.Hash) })
	if Fenced && s.hashAsOffloaded() != o.hash {
		s.isComplete = false
		return &ChangedError{o.step}
	}
	o.isAhead = false
	return s.pool.copier.Sync()
}

// offloadedDigest is stepDigest. It always reads both the parameters and the moments.
func (s *deviceState) offloadedDigest(m stateMeta) (ringleader.Digest, error) {
	hash, err := s.offloaded.updater.Hash()
	if errors.Is(err, offload.ErrOnHost) {
		hash, err = s.hashAsOffloaded(), nil
	}
	if Fenced && err == nil && hash != s.offloaded.hash {
		err = &ChangedError{m.step}
	}
	return m.finishDigest(hash, s.size), err
}

// updateOffloaded applies the gradient on the GPU, on the host, or on both.
func (s *deviceState) updateOffloaded(u stateUpdate) error {
	o := s.offloaded
	place := o.updater.ChoosePlace(u.Step)
	powers := training.State{Beta1Power: u.scalars.Beta1Power, Beta2Power: u.scalars.Beta2Power}
	runs, err := s.optimizer.PlanUpdate(&powers, u.norm, int64(u.Step), int64(s.model.Steps))
	if err != nil {
		return &training.JobError{Err: err}
	}
	if place == offload.OnBoth {
		if err := s.prepareHost(&u); err != nil {
			return err
		}
	}
	hash, err := o.updater.Update(offload.Update{
		Step: u.Step, Scalars: nameScalars(&s.settings, runs), Statistics: u.statistics.listMeans(u.examples),
		HasMean: u.WriteGrad != nil, IsRepeated: place == offload.OnBoth,
	})
	if errors.Is(err, offload.ErrOnHost) {
		place, err = offload.OnHost, s.prepareHost(&u)
	}
	if err != nil {
		return err
	}
	if o.step = u.Step + 1; place == offload.OnDevice {
		u.scalars.Beta1Power, u.scalars.Beta2Power = powers.Beta1Power, powers.Beta2Power
		o.hash, o.isAhead = hash, true
		return nil
	}
	if err := s.updateVectors(u); err != nil {
		return err
	}
	if o.hash = s.hashAsOffloaded(); place == offload.OnBoth && o.hash != hash {
		o.updater.Distrust(u.Step, "the optimizer's update")
	}
	return nil
}

// prepareHost gives the host the state and the gradient of an update. The step's digest has only
// covered the GPU's copy of the state, so the host's is verified here.
func (s *deviceState) prepareHost(u *stateUpdate) error {
	s.offloaded.isAhead = true
	if err := s.fetch(); err != nil || u.WriteGrad == nil {
		return err
	}
	write := u.WriteGrad
	u.WriteGrad = nil
	return write()
}

func nameScalars(o *job.Optimizer, runs []training.Run) offload.Scalars {
	named := offload.Scalars{Rule: o.Name, Common: map[string]float64{}, ByRun: map[string][]float64{}}
	a, m := runs[0].AdamW, runs[0].Momentum
	scalars := map[string]float32{
		"scale": m.Scale, "keep1": m.Next.Moment, "take1": m.Next.Gradient,
		"direction_moment": m.Direction.Moment, "direction_gradient": m.Direction.Gradient,
	}
	if o.IsAdam() {
		named.Rule, scalars = job.Adam, map[string]float32{
			"scale": a.Scale, "keep1": a.Beta1, "take1": 1 - a.Beta1, "keep2": a.Beta2, "take2": 1 - a.Beta2,
			"correction1": a.Correction1, "correction2": a.Correction2, "eps": a.Eps,
		}
	}
	for name, value := range scalars {
		named.Common[name] = float64(value)
	}
	for _, run := range runs {
		lr, decay := run.Momentum.LR, run.Momentum.Decay
		if o.IsAdam() {
			lr, decay = run.AdamW.LR, run.AdamW.Decay
		}
		named.Ends = append(named.Ends, run.Hi)
		for name, value := range map[string]float32{"lr": lr, "decay": decay, "l2": run.Momentum.L2} {
			named.ByRun[name] = append(named.ByRun[name], float64(value))
		}
	}
	return named
}
