package runs

import (
	"context"
	"errors"
	"math"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
)

// ReadRunCurves returns the curves of a run, sorted by name, with all points. run is its number in
// its store, or 0 for the run that the name means. Runs of versions without curves have only the
// loss, and only in the directory of a local run. If an error wraps checkpoints.ErrCorrupt, the
// curves are there without their damaged parts.
func ReadRunCurves(ctx context.Context, stores open.Stores, runURL string, run int) ([]curves.Series, error) {
	return ReadThinnedCurves(ctx, stores, runURL, run, 0)
}

// ReadThinnedCurves is ReadRunCurves for a caller that needs only some points of each curve: see
// curves.ReadThinned. With 0 points, it returns all.
func ReadThinnedCurves(ctx context.Context, stores open.Stores, runURL string, run, points int) ([]curves.Series, error) {
	store, _, err := stores.OpenRun(ctx, runURL)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	if run == 0 {
		named, err := stores.FindRun(ctx, runURL, nil)
		if err != nil {
			return nil, err
		}
		defer named.Store.Close()
		run = named.Number
	}
	list, err := curves.ReadThinned(ctx, store, run, points)
	if err != nil && !errors.Is(err, checkpoints.ErrCorrupt) || len(list) > 0 {
		return list, open.WithStoreCode(err)
	}
	losses, lossErr := ReadLosses(runURL, math.MaxInt64)
	if len(losses) > 0 {
		list = append(list, seriesOfLosses(losses))
	}
	return list, errors.Join(open.WithStoreCode(err), lossErr)
}

func seriesOfLosses(losses []curves.StepLoss) curves.Series {
	s := curves.Series{Name: curves.Loss, Steps: []ringleader.Step{}, Times: make([]float64, len(losses)), Values: []float64{}}
	for _, l := range losses {
		s.Steps, s.Values = append(s.Steps, l.Step), append(s.Values, l.Loss)
	}
	return s
}
