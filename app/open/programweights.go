package open

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/program"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// DescribeProgram returns the description of the program behind a model that LoadJob or PinData has
// returned, or nil if the model is no program.
func DescribeProgram(m training.Trainable) *program.Description {
	switch m := m.(type) {
	case programModel:
		return &m.description
	case notedModel:
		return DescribeProgram(m.Trainable)
	}
	return nil
}

// ReadWholeModel returns all tensors of a loaded checkpoint's model: see checkpoints.WholeModel.
func (s Stores) ReadWholeModel(ctx context.Context, c *Checkpoint) ([]checkpoints.RawTensor, error) {
	store, dir, err := s.reopenCheckpoint(ctx, c)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	tensors, err := checkpoints.WholeModel(ctx, store, dir, c.State)
	return tensors, WithStoreCode(err)
}

// ReadStateDict is ReadWholeModel for an export: see checkpoints.StateDict. It also returns the
// objections to a file with these tensors.
func (s Stores) ReadStateDict(ctx context.Context, c *Checkpoint) (tensors []checkpoints.RawTensor, found []objection.Objection, err error) {
	store, dir, err := s.reopenCheckpoint(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	defer store.Close()
	if tensors, err = checkpoints.StateDict(ctx, store, dir, c.State); err == nil {
		found, err = checkpoints.ObjectToPartialModel(ctx, store, dir, c.State.Own != nil && c.State.Step > 0)
	}
	return tensors, found, WithStoreCode(err)
}

// ExportProgram calls the function export of the program of a checkpoint, which has its job.
func (o Opener) ExportProgram(ctx context.Context, c *Checkpoint, dir string) (err error) {
	w := &c.Job.What
	data, closeData, err := o.openProgramData(ctx, w.Data)
	if err != nil {
		return fmt.Errorf("what.data: %w; if it has moved, name its new place with --set what.data=URL", err)
	}
	defer func() { err = errors.Join(err, closeData()) }()
	options, err := o.trainedOptions(ctx, c, data)
	if err != nil {
		return err
	}
	if options.UseStore = o.Stores.useRun(c); !w.Program.Stream {
		options.What.Program.DataSample = "" // only workers compare it
	}
	p, err := program.Open(ctx, options)
	if err != nil {
		return exitcode.With(exitcode.Input, adviseOnMove(err))
	}
	defer p.Close()
	switch file := filepath.Base(w.Program.File); {
	case !p.Exports:
		err = fmt.Errorf("%s had no function export when it was trained; want --out for the weights", file)
	case p.Fingerprint != w.DataDigest:
		err = fmt.Errorf("%s: examples, first parameters or constants differ from those of the training; "+
			"want the same files, their new place with --set, or --out for the weights alone, which needs no data", file)
	default:
		err = p.Export(ctx, c.State, dir)
	}
	return exitcode.With(exitcode.Input, err)
}

// adviseOnMove completes the error of a stored job's program that cannot be opened. A program may
// report missing data in any way.
func adviseOnMove(err error) error {
	return fmt.Errorf("%w. If the data, the project or Python has moved since the training, name the new place with --set, "+
		"as in what.program.config.NAME=PATH, what.program.file=PATH or how.python=PATH", err)
}

// TowersOfState returns a function that loads the towers of a program with a state.
func TowersOfState(p *program.Program, st *checkpoints.State) func(context.Context) (model.Towers, error) {
	return func(ctx context.Context) (model.Towers, error) { return p.NewEmbedderOfState(ctx, st) }
}

// checkOwnStart checks the checkpoint from which a program with its own optimizer starts.
func (j Opening) checkOwnStart(ctx context.Context, d *program.Description, c *Checkpoint, onData bool) error {
	weights, err := j.Opener.Stores.ReadWholeModel(ctx, c)
	if err != nil {
		return err
	}
	_, err = d.MatchWeights(weights, onData)
	return exitcode.With(exitcode.Input, err)
}
