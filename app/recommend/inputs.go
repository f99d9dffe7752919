package recommend

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/model"
)

// fitted is the model of a checkpoint, prepared to read a data set.
type fitted struct {
	*open.Checkpoint
	params []checkpoints.Tensor // with the rows of the data set's vocabularies
	// The training has seen no later action. It is the cut of the data set if the checkpoint does
	// not tell.
	trainedUntilMS int64
	otherImport    bool // the model was trained on a data set with another split
	// ranker is what a ranker has read in training; nil if that is unknown.
	ranker *dataset.RankerInputs
}

// fitToData compares a data set with what the model of a checkpoint has read. It maps action types
// and surfaces by name, notes the differences on warn, and refuses data that the model would
// misread.
func fitToData(
	ctx context.Context, opener open.Opener, c *open.Checkpoint, data *dataset.Dataset, warn io.Writer,
) (*fitted, error) {
	what, m := c.Job.What, data.Meta()
	f := &fitted{Checkpoint: c, params: c.State.Params, trainedUntilMS: m.CutMS}
	if data.LacksEntries() {
		printNotes(warn, "this copy of the data set lacks "+dataset.GrowthDir+"/"+dataset.EnteredName+
			", so the score does not know when items entered the catalogue; use a complete copy")
	}
	if m.IsData(what.DataDigest) {
		if what.Task != recspec.TaskRank || c.Manifest == nil {
			return f, nil
		}
		was, err := dataset.ParseInputs(c.Manifest.Inputs)
		if was != nil {
			f.ranker = was.Ranker
		}
		return f, err
	}
	now, err := data.Inputs(ctx, what)
	if err != nil {
		return nil, open.WithStoreCode(err)
	}
	fit, err := opener.CheckInputs(ctx, c, what, now, model.RowsByName)
	was, notes := fit.Was, fit.Notes
	if was != nil {
		f.params, f.trainedUntilMS = fit.Params, was.CutMS
		f.ranker = was.Ranker
	} else if err == nil && !what.HasProgram() {
		err = compareShapes(c, m)
	}
	if err != nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("data set %s: %w", m.Name, err))
	}
	f.otherImport = now.Origin != what.DataDigest && (was == nil || was.Origin != now.Origin)
	if !what.HasProgram() && f.otherImport {
		notes = slices.Insert(notes, 0, fmt.Sprintf("the checkpoint was trained on data set %s, this is %s", what.DataDigest, m.Digest))
	}
	printNotes(warn, notes...)
	return f, nil
}

// compareShapes is all that can be checked of a checkpoint without inputs.
func compareShapes(c *open.Checkpoint, m dataset.Meta) error {
	network, err := model.NewTrainable(c.Job.What, m)
	if err != nil {
		return err
	}
	for i, t := range network.Tensors() {
		if i < len(c.State.Params) && !slices.Equal(c.State.Params[i].Shape, t.Shape) {
			return fmt.Errorf("it has other item vectors or columns than data set %s, on which the model was trained: "+
				"tensor %s would have the shape %v, and has %v; its action types are %q",
				c.Job.What.DataDigest, t.Name, t.Shape, c.State.Params[i].Shape, m.Types)
		}
	}
	return nil
}
