package bench

import (
	"errors"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
	"github.com/ringleader-dev/ringleader/worker/engine"
)

// measureStall measures how long training waits while its state is copied, and returns the copy.
// The state is that of a transformer with about o.MiB.
func (o *CheckpointOptions) measureStall(r *CheckpointReport) (_ *checkpoints.State, err error) {
	dev, err := devices.OpenDevice(devices.DeviceOptions{Name: "cpu", Lanes: 1})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	what, err := peerWhat()
	if err != nil {
		return nil, err
	}
	const layerBytes = 12 * 256 * 256 * 12 // parameters and moments of a layer
	what.Shards, what.Model.Layers = 1, max(1, o.MiB<<20/layerBytes)
	m := model.NewEncoded(what, peerWidth)
	trainer, err := engine.Open(engine.Config{What: what, Source: &encodedSource{network: m}, Device: dev})
	if err != nil {
		return nil, err
	}
	defer trainer.Close()
	if err := trainer.InitialiseState(); err != nil {
		return nil, err
	}
	r.Parameters, r.StateMiB = m.Size(), float64(m.Size())*12/(1<<20)
	from, to := make([]float32, 3*m.Size()), make([]float32, 3*m.Size())
	for i := range from {
		from[i] = float32(i)
	}
	copy(to, from) // allocates the pages of to
	var stalls, copies samples
	var snap *checkpoints.State
	takeSnapshot := func() (err error) { snap, err = trainer.Snapshot(snap); return err }
	if err := stalls.measureRun(takeSnapshot); err != nil {
		return nil, err
	}
	for range o.Trials {
		if err := stalls.measureRun(takeSnapshot); err != nil {
			return nil, err
		}
		_ = copies.measureRun(func() error { copy(to, from); return nil }) // never fails
	}
	r.First, r.Stall, r.Copy = stalls.wall[0], summarize(stalls.wall[1:]), summarize(copies.wall)
	r.StallPerCopy = r.Stall.Median / r.Copy.Median
	return snap, nil
}
