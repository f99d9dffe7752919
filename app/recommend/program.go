package recommend

import (
	"context"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/program"
	"github.com/ringleader-dev/ringleader/recommender/model"
)

// openProgram opens the program of a checkpoint. It notes that the program was trained on another
// data set.
func openProgram(ctx context.Context, opener open.Opener, c *open.Checkpoint, data *dataset.Dataset, warn io.Writer) (*program.Program, error) {
	p, err := opener.OpenProgram(ctx, c, data)
	if err != nil {
		return nil, err
	}
	if p.Fingerprint != c.Job.What.DataDigest {
		fmt.Fprintln(warn, "ringleader: note: the program was trained on another data set, or gives other first parameters here")
	}
	return p, nil
}

// openTowers returns a function that opens the embedders of a checkpoint's program. The function is
// nil if the network is one of Ringleader's own. closeProgram comes after all embedders are closed.
func openTowers(ctx context.Context, opener open.Opener, c *open.Checkpoint, data *dataset.Dataset, warn io.Writer) (openEmbedder func(context.Context) (model.Towers, error), closeProgram func(), err error) {
	if !c.Job.What.HasProgram() {
		return nil, func() {}, nil
	}
	p, err := openProgram(ctx, opener, c, data, warn)
	if err != nil {
		return nil, nil, err
	}
	return open.TowersOfState(p, c.State), p.Close, nil
}
