package serving

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

const scoreFile = "score.safetensors"

// makeScore fits and writes the learned score, if the generation has one.
func (x *export) makeScore(ctx context.Context) (*scoring.Summary, []checkpoints.FileInfo, error) {
	if x.FitScore == nil {
		return nil, nil, nil
	}
	l, err := x.FitScore(ctx)
	if err != nil {
		return nil, nil, err
	}
	info, err := x.storeFile(ctx, scoreFile, l.WriteTensors)
	return &l.Summary, []checkpoints.FileInfo{info}, err
}

// ReadScore reads the learned score for the items of a data set. m must have a Score.
func (m *Manifest) ReadScore(ctx context.Context, store checkpoints.Store, data *dataset.Meta) (*scoring.Learned, error) {
	file, err := m.readFile(ctx, store, scoreFile)
	if err != nil {
		return nil, err
	}
	summary := *m.Score
	summary.Positive = data.Positive
	l, err := scoring.ReadLearned(file, summary, data.Items)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", scoreFile, checkpoints.ErrCorrupt, err)
	}
	return l, nil
}
