package model

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// A ranker on a GPU can leave its first stages to a second runner on the CPU, its front. Both
// runners lay out their memory alike, with the inputs of later stages first: see reserveInput. So
// one copy from the start of the front's memory gives the GPU everything that it still needs.

// firstStageOnDevice returns the stage with which the GPU begins.
func firstStageOnDevice(p Placement) rankerStage {
	switch p {
	case PlaceLookup:
		return stageProject
	case PlaceProjection:
		return stageTokens
	case PlaceMixed:
		return stageRest
	}
	return stageLookUp
}

// PlaceInput lets host, a CPU, compute a part of the input in later calls of Scores. Pass the same
// params as to NewScorer. Call it at most once, and close the scorer before host.
func (s *Scorer) PlaceInput(host device.Device, params []checkpoints.Tensor, p Placement) error {
	first := firstStageOnDevice(p)
	if first == stageLookUp {
		return nil
	}
	if _, isHost := device.As[device.Hosted](host); !isHost {
		return fmt.Errorf("place input on %s: want a CPU", host.Name())
	}
	r := s.runner
	front, err := r.m.NewScorer(host, params, r.catalogue)
	if err != nil {
		return fmt.Errorf("place input on %s: %w", host.Name(), err)
	}
	r.front = front
	r.firstStage = first
	return nil
}

// receiveInput lets the front run its stages on the batch that it has read, and copies the results
// to the device.
func (r *RankerRunner) receiveInput() error {
	// The front reserves buffers of its own for the lists of the input, so it works on a copy.
	input := *r.in
	f := r.front.runner
	f.in = &input
	if err := f.arena.fitBuffers(f.reserveInput); err != nil {
		return err
	}
	f.uploadInput()
	p := &rankPass{f, layers{on: f.lane, params: r.front.params}}
	p.encodeInput(stageLookUp, r.firstStage)
	if err := f.lane.Sync(); err != nil {
		return err
	}
	bytes := r.act.inputEnd[r.firstStage]
	computed := device.View(f.arena.dev, device.I8{Addr: f.arena.addr, N: bytes})
	device.Upload(r.lane, device.I8{Addr: r.arena.addr, N: bytes}, computed)
	return nil
}
