package backends

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/model"
)

// pinStart finds the checkpoint that what.start names, checks it against the job's tensors and
// data, and stores its place and state digest in the job. It returns notes for the user.
func (o Opener) pinStart(ctx context.Context, w *job.What, m model.Trainable) (notes []string, err error) {
	var skipped strings.Builder
	c, err := o.LoadCheckpoint(ctx, followLink(w.Start.From), &skipped)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(skipped.String()) {
		notes = append(notes, strings.TrimSpace(line))
	}
	state := c.Manifest.State.String()
	if w.Start.State != "" && w.Start.State != state {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("state digest %s, what.start.state is %s", state, w.Start.State))
	}
	was, err := dataset.ParseInputs(c.Manifest.Inputs)
	if err != nil {
		return nil, WithStoreCode(err)
	}
	now, err := o.readInputs(ctx, *w)
	if err != nil {
		return nil, err
	}
	if was == nil && now != nil {
		more, err := o.checkEarlierStart(ctx, *w, c, now)
		if err != nil {
			return nil, exitcode.With(exitcode.Input, err)
		}
		notes = append(notes, more...)
	}
	w.Start = job.Start{From: c.URL, State: state}
	if w.HasOwnOptimizer() {
		return notes, o.checkOwnStart(ctx, DescribeProgram(m), c, now != nil)
	}
	weights, err := model.MatchStart(*w, m.Tensors(), c.State.Params, was, now)
	if err != nil {
		return nil, exitcode.With(exitcode.Input, err)
	}
	return append(notes, weights.Notes...), nil
}

// followLink returns the target of a place that is a symbolic link, because a link such as
// "current" soon names another run. Links among the folders above stay, since other machines may
// have them with other targets.
func followLink(place string) string {
	path, err := LocalPath(place)
	if err != nil {
		return place
	}
	target, err := os.Readlink(path)
	if err != nil {
		return place
	}
	if filepath.IsAbs(target) {
		return target
	}
	if !filepath.IsLocal(target) { // .. starts at the real folder
		return FindPlace(path)
	}
	return filepath.Join(filepath.Dir(path), target)
}

// checkEarlierStart checks a checkpoint that does not record its inputs. Workers take its rows by
// their numbers, because the bits must not depend on whether its data set still exists.
func (o Opener) checkEarlierStart(ctx context.Context, w job.What, c *Checkpoint, now *dataset.Inputs) ([]string, error) {
	var was *dataset.Inputs
	if o.readJob(ctx, c) == nil {
		was = o.RecoverInputs(ctx, c.Job.What)
	}
	if was == nil {
		return []string{UnknownInputs}, nil
	}
	for _, names := range [][2][]string{{was.Types, now.Types}, {was.Surfaces, now.Surfaces}} {
		if n := len(names[0]); n > len(names[1]) || !slices.Equal(names[0], names[1][:n]) {
			return nil, fmt.Errorf("it was trained on %q, and what.data has %q; want a data set from `ringleader data add`, "+
				"because a checkpoint of an earlier version knows types and surfaces only by their numbers", names[0], names[1])
		}
	}
	if _, _, err := model.Adapt(w, c.State.Params, was, now); err != nil {
		return nil, fmt.Errorf("what.data: %w", err)
	}
	return nil, nil
}

// UnknownInputs is the note for a checkpoint whose inputs cannot be compared with a data set.
const UnknownInputs = "the checkpoint does not record its item vectors, action types and surfaces, " +
	"and its data set is not there to compare: make sure that they are the same"

// RecoverInputs returns the inputs of a job whose checkpoints do not record them, from the data set
// on which it was trained. It returns nil if that data set cannot be read.
func (o Opener) RecoverInputs(ctx context.Context, w job.What) *dataset.Inputs {
	if meta, err := o.ReadDataMeta(ctx, w.Data); err != nil || !meta.IsData(w.DataDigest) {
		return nil
	}
	inputs, _ := o.readInputs(ctx, w) // nil after an error
	return inputs
}

// readInputs returns what a job reads of its data set, and nil if it has none.
func (o Opener) readInputs(ctx context.Context, w job.What) (*dataset.Inputs, error) {
	if w.Data == "" {
		return nil, nil
	}
	data, closeData, err := o.OpenData(ctx, w.Data)
	if err != nil {
		return nil, err
	}
	inputs, err := data.Inputs(ctx, w)
	return inputs, errors.Join(err, closeData())
}
