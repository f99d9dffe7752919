// Package recsource lets a worker train the built-in recommender. It implements training.Source
// for the model of embeddings and for the ranker: it draws a shard's batches from a data set, reads
// them ahead of the device, computes their gradients, and evaluates parameters during training.
//
// Begin with Opener.Open. A user's program that trains on such a data set needs only DataSet.
package recsource

import (
	"context"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// Opener opens the recommender's sources and data sets on one worker.
type Opener struct {
	Device   device.Device // evaluates while the worker trains
	CacheDir string        // of decoded data sets; the caller prunes it
}

// Open opens the source of a job without a program.
func (o Opener) Open(ctx context.Context, what job.What, host training.Host) (training.Source, error) {
	if err := devices.CheckKernels(o.Device); err != nil {
		return nil, err
	}
	if err := device.CheckPrecision(o.Device, what.Precision); err != nil {
		return nil, err
	}
	if host.Note != nil {
		device.WatchAdvice(o.Device, host.Note)
	}
	return o.openData(ctx, what, host)
}
