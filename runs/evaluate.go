package runs

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/backends"
	"github.com/ringleader-dev/ringleader/device/cpu"
	"github.com/ringleader-dev/ringleader/evaluation"
)

// EvaluateOptions are the flags of ringleader evaluate.
type EvaluateOptions struct {
	Data       string
	Staleness  []evaluation.Staleness
	Protocol   evaluation.Protocol
	TowersOnly bool // no terms for repeats, related items and trends
}

// Evaluate evaluates a checkpoint that was loaded with its job. Notes go to warn.
func Evaluate(ctx context.Context, opener backends.Opener, c *backends.Checkpoint, o EvaluateOptions, warn io.Writer) (_ *evaluation.Report, err error) {
	data, closeData, err := opener.OpenData(ctx, o.Data)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	f, err := fitToData(ctx, opener, c, data, warn)
	if err != nil {
		return nil, err
	}
	sample, err := data.OpenSample(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, sample.Close()) }()
	if all, used := data.Meta(), sample.Meta(); used.Users < all.Users {
		fmt.Fprintf(warn, "ringleader: note: the evaluation uses a random sample: %d of %d held-out users, and %d of %d training users for the baselines\n",
			used.HeldoutUsers, all.HeldoutUsers, used.Users-used.HeldoutUsers, all.Users-all.HeldoutUsers)
	}
	losses, err := ReadLosses(c.RunURL, c.State.Step)
	if err != nil {
		return nil, err
	}
	dev, err := cpu.Open(cpu.Options{})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	towers, closeProgram, err := openTowers(ctx, opener, c, data, warn)
	if err != nil {
		return nil, err
	}
	defer closeProgram()
	return evaluation.Run(ctx, evaluation.Options{Data: sample, OpenTowers: towers, Job: c.Job.What, Params: f.params, Device: dev, Losses: losses,
		Staleness: o.Staleness, Protocol: o.Protocol, TowersOnly: o.TowersOnly})
}
