package open

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// chooseStart completes what.start, and returns notes for the user. A job that resumes has weights
// of its own, so it takes what.start from that run, and needs the source no more.
func (j Opening) chooseStart(ctx context.Context, w *job.What, m training.Trainable) (notes []string, err error) {
	var earlier job.What
	if j.Resumed != "" {
		if earlier, err = j.readEarlierJob(ctx, j.Opener.Stores, j.Resumed); err != nil {
			return nil, err
		}
	}
	from, taken := w.Start.From, *w
	taken.Start = earlier.Start
	canTake := earlier.Start.State != "" && (w.Start.State == "" || w.Start.State == earlier.Start.State)
	namesNoOther := from == "" || runname.MayMean(from, earlier.Start.From)
	if canTake && namesNoOther && !j.Forks && taken.Digest() == earlier.Digest() {
		*w = taken
		return nil, nil
	}
	if from == "" {
		return nil, nil
	}
	if notes, err = j.pinStart(ctx, w, m); canTake && isGone(err) {
		*w = taken
		return []string{fmt.Sprintf("what.start.from %s is gone or has no result; "+
			"the job goes on with the weights of the run that it resumes, which began with %s", from, earlier.Start.From)}, nil
	} else if err != nil {
		return nil, fmt.Errorf("what.start.from %s: %w", from, err)
	}
	if j.Resumed == "" {
		return notes, nil
	}
	isResumed := runname.MayMean(from, j.Resumed) || runname.MayMean(j.Resumed, w.Start.From)
	if j.Forks && !namesNoOther && !isResumed && w.Start.State != earlier.Start.State {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("what.start.from %s: a fork continues %s, which did not begin with these weights; "+
			"want --start-from without --resume and --fork, or a fork without --start-from", from, j.Resumed))
	}
	return nil, nil // the notes are about weights that the job does not take
}

// isGone tells whether a source no longer has a model to start from.
func isGone(err error) bool {
	return errors.Is(err, checkpoints.ErrNotExist) || errors.Is(err, os.ErrNotExist) || errors.Is(err, runname.ErrNoResult)
}

// pinStart finds the checkpoint that what.start names, checks it against the job's tensors and
// data, and stores its place and state digest in the job. It returns notes for the user.
func (j Opening) pinStart(ctx context.Context, w *job.What, m training.Trainable) (notes []string, err error) {
	var skipped strings.Builder
	c, err := j.Opener.Stores.readCheckpoint(ctx, toUse(runstore.FollowLink(w.Start.From), &skipped), true)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(skipped.String()) {
		notes = append(notes, strings.TrimSpace(strings.TrimPrefix(strings.TrimPrefix(line, "ringleader: warning:"), "note:")))
	}
	notes = append(notes, j.Opener.Stores.noteUnfinished(ctx, c)...)
	state := c.Manifest.State.String()
	if w.Start.State != "" && w.Start.State != state {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("state digest %s, what.start.state is %s", state, w.Start.State))
	}
	now, err := j.Opener.readInputs(ctx, *w)
	if err != nil {
		return nil, err
	}
	// Without recorded inputs, workers take rows by their numbers: the bits must not depend on
	// whether the checkpoint's data set still exists.
	rows := model.RowsByName
	if !recordsInputs(c) {
		rows = model.MoreRows
	}
	j.Opener.Waivers = w.Program.Waivers()
	fit, err := j.Opener.CheckInputs(ctx, c, *w, now, rows)
	if errors.Is(err, model.ErrRows) {
		err = fmt.Errorf("%w; want a data set from `ringleader data add`, "+
			"because a checkpoint of an earlier version knows them only by their numbers", err)
	}
	if err != nil {
		return nil, fmt.Errorf("what.data: %w", err)
	}
	notes = append(notes, fit.Notes...)
	w.Start = job.Start{From: c.URL, State: state}
	tensors := m.Tensors()
	if d := DescribeProgram(m); d != nil {
		var grown []string
		tensors, grown = d.FitTables(tensors, c.State.Params)
		notes = append(notes, grown...)
	}
	if w.HasOwnOptimizer() {
		return notes, j.checkOwnStart(ctx, DescribeProgram(m), c, now != nil)
	}
	weights, err := model.MatchStart(*w, tensors, fit.Params, nil, now)
	if err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	return append(notes, weights.Notes...), nil
}

// noteUnfinished returns a note if a source is the result of a how.stop_at, or a checkpoint of a
// run that has not completed.
func (s Stores) noteUnfinished(ctx context.Context, source *Checkpoint) []string {
	step := source.Manifest.Step
	origin, _ := s.ReadOrigin(ctx, source.URL)
	if origin == nil || origin.End != nil && origin.End.Complete {
		return nil
	}
	r, err := s.FindRun(ctx, source.URL, nil)
	if err != nil {
		return nil
	}
	defer r.Store.Close()
	if origin.End == nil && (r.named.Run == nil || r.named.Run.IsComplete()) {
		return nil
	}
	return []string{fmt.Sprintf("the source has not finished training: the job starts from its step %d, %s", step, printable.Escape(source.URL))}
}
