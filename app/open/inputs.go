package open

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/model"
)

// Fit is the result of CheckInputs.
type Fit struct {
	Was    *dataset.Inputs      // what the model has read; nil if that is not known
	Params []checkpoints.Tensor // of the checkpoint's state, if loaded, with the reader's rows
	Notes  []string             // the differences that the model tolerates
}

// CheckInputs compares what the model of a checkpoint has read with now, which the job w reads. It
// refuses data that the model would misread. Every reader of a checkpoint and a data set calls it:
// evaluation, serving, starts and forks.
func (o Opener) CheckInputs(
	ctx context.Context, c *Checkpoint, w job.What, now *dataset.Inputs, rows model.Rows,
) (f Fit, err error) {
	if c.State != nil {
		f.Params = c.State.Params
	}
	if now == nil {
		return f, nil
	}
	if f.Was, err = o.findInputs(ctx, c); err != nil {
		return f, WithStoreCode(err)
	}
	switch {
	case f.Was != nil:
		f.Params, f.Notes, err = model.FitInputs(w, f.Params, f.Was, now, rows)
	case now.Origin != c.Job.What.DataDigest:
		f.Notes = []string{UnknownInputs}
	}
	if err == nil && w.HasProgram() && f.Was != nil {
		found := objectToNumbers(f.Was, now)
		err = o.Waivers.Check(found...)
		f.Notes = append(f.Notes, o.Waivers.NoteUnneeded(found, objection.OtherImport)...)
	}
	if err != nil {
		return f, exitcode.With(exitcode.Input, err)
	}
	return f, nil
}

// objectToNumbers objects to a data set that does not number things as a program has learned them.
// Only the program knows what the rows of its tensors mean, so they cannot be mapped by name.
func objectToNumbers(was, now *dataset.Inputs) []objection.Objection {
	beginsWith := func(names, first []string) bool {
		return len(first) <= len(names) && slices.Equal(first, names[:len(first)])
	}
	var reason string
	switch {
	case was.Origin != now.Origin:
		reason = "the program was trained on another import, and each import has its own numbers and vectors for the items"
	case !beginsWith(now.Types, was.Types) || !beginsWith(now.Surfaces, was.Surfaces):
		reason = "the program was trained with other numbers for the action types or the surfaces"
	default:
		return nil
	}
	return []objection.Objection{
		objection.OtherImport.Object(reason, "use the data set of its training, or one that `ringleader data add` has made of it"),
	}
}

// findInputs returns what the model of a checkpoint has read, or nil if that is not known.
func (o Opener) findInputs(ctx context.Context, c *Checkpoint) (*dataset.Inputs, error) {
	if recordsInputs(c) {
		return dataset.ParseInputs(c.Manifest.Inputs)
	}
	if c.Job.What.Data == "" && (c.Manifest == nil || o.Stores.readJob(ctx, c) != nil) {
		return nil, nil // Go programs may store any JSON as their job
	}
	return o.RecoverInputs(ctx, c.Job.What), nil
}

func recordsInputs(c *Checkpoint) bool { return c.Manifest != nil && len(c.Manifest.Inputs) > 0 }

// checkForkInputs refuses a fork whose data set the model would misread, and returns notes.
func (o Opener) checkForkInputs(ctx context.Context, w job.What, c *Checkpoint) ([]string, error) {
	now, err := o.readInputs(ctx, w)
	if err != nil {
		return nil, err
	}
	o.Waivers = w.Program.Waivers()
	fit, err := o.CheckInputs(ctx, c, w, now, model.SameRows)
	if errors.Is(err, model.ErrRows) && recordsInputs(c) {
		err = fmt.Errorf("%w; --start-from maps them by their names", err)
	}
	if err != nil {
		return nil, fmt.Errorf("what.data: %w", err)
	}
	return fit.Notes, nil
}

// UnknownInputs is the note for a checkpoint whose inputs cannot be compared with a data set.
const UnknownInputs = "the checkpoint does not record its item vectors, action types and surfaces, " +
	"and its data set is not there to compare: make sure that they are the same"

// RecoverInputs returns the inputs of a job whose checkpoints do not record them, from the data set
// on which it was trained. It returns nil if that data set cannot be read.
func (o Opener) RecoverInputs(ctx context.Context, w job.What) *dataset.Inputs {
	if w.Data == "" {
		return nil
	}
	if meta, err := o.ReadDataMeta(ctx, w.Data); err != nil || !meta.IsData(w.DataDigest) {
		return nil
	}
	inputs, _ := o.readInputs(ctx, w) // nil after an error
	if inputs != nil && o.measureScales(ctx, w, inputs.Ranker) != nil {
		return nil
	}
	return inputs
}

// readInputs returns what a job reads of its data set, and nil if it has none.
func (o Opener) readInputs(ctx context.Context, w job.What) (*dataset.Inputs, error) {
	if w.Data == "" {
		return nil, nil
	}
	src, cache, release, err := o.openDataSource(ctx, w.Data)
	if err != nil {
		return nil, err
	}
	inputs, err := dataset.ReadInputs(ctx, src, cache, w)
	if err != nil {
		err = explainDataError("data set", w.Data, err)
	}
	return inputs, errors.Join(err, release())
}
