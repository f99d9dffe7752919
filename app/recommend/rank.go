package recommend

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// EvaluateRankerOn is EvaluateRanker on a device.
func EvaluateRankerOn(
	ctx context.Context, opener open.Opener, on devices.DeviceOptions, c *open.Checkpoint, dataURL string, warn io.Writer,
) (_ *ranking.Report, err error) {
	data, closeData, err := opener.OpenAllData(ctx, dataURL)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	f, err := fitToData(ctx, opener, c, data, warn)
	if err != nil {
		return nil, err
	}
	shown, err := ranking.Load(ctx, data)
	if err != nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("--data %s: %w", dataURL, err))
	}
	shown.Trained = f.ranker
	dev, err := openDevice(on, warn)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	scores, err := shown.Score(ctx, data, c.Job.What, f.params, dev)
	if err != nil {
		return nil, fmt.Errorf("evaluate: %w", err)
	}
	popular, err := shown.Popularity()
	if err != nil {
		return nil, fmt.Errorf("evaluate: %w", err)
	}
	meta := data.Meta()
	report := shown.Compare(meta.Name, ranking.Ranker{Name: "popularity", Seeds: []*ranking.Scores{popular}, Plain: true}, ranking.Ranker{Name: "model", Seeds: []*ranking.Scores{scores}})
	if leak := meta.FindLeak(c.Job.What.Ranker.User); leak != "" {
		report.Notes = append(report.Notes, leak)
	}
	if f.ranker != nil && f.ranker.CutMS > meta.Ranking.CutMS {
		report.Notes = append(report.Notes, "the ranker was trained on impressions after this data set's --rank-cut, so its figures are too high")
	}
	report.Notes = append(report.Notes, meta.ListLabelLeaks()...)
	return report, nil
}
