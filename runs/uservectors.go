package runs

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/backends"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/device/cpu"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/model"
)

const dayMS = 24 * 60 * 60 * 1000

// statesAtATime is the number of user embeddings that are computed together.
const statesAtATime = 256

// AddUserVectors embeds the user of each ranking request of a local data set with the model of a
// checkpoint, and writes a copy of the data set with these vectors. An embedding has the actions
// before the day of the request (UTC), as a daily job would make it.
func AddUserVectors(
	ctx context.Context, opener backends.Opener, checkpointURL, dataURL, out, name string, warn io.Writer,
) (meta dataset.Meta, err error) {
	from, err := backends.LocalPath(dataURL)
	if err != nil {
		return meta, exitcode.With(exitcode.Usage, fmt.Errorf("data %s: %w", dataURL, err))
	}
	c, err := loadEmbeddingModel(ctx, opener, checkpointURL, warn)
	if err != nil {
		return meta, err
	}
	if c.Job.What.HasProgram() {
		return meta, exitcode.With(exitcode.Input,
			fmt.Errorf("--checkpoint %s: its network is a program; want a model of Ringleader", checkpointURL))
	}
	data, closeData, err := opener.OpenData(ctx, dataURL)
	if err != nil {
		return meta, err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	if meta = data.Meta(); meta.Ranking == nil {
		return meta, exitcode.With(exitcode.Input,
			fmt.Errorf("data %s: it has no ranking requests; import it with --requests", dataURL))
	}
	f, err := fitToData(ctx, opener, c, data, warn)
	if err != nil {
		return meta, err
	}
	dev, err := cpu.Open(cpu.Options{})
	if err != nil {
		return meta, err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	towers, err := model.OpenTowers(ctx, model.TowerOptions{
		Data: data, Job: c.Job.What, Params: f.params, Device: dev,
	})
	if err != nil {
		return meta, err
	}
	defer func() { err = errors.Join(err, towers.Close()) }()
	users, err := embedRequests(ctx, data, towers)
	if err != nil {
		return meta, err
	}
	items := dataset.Vectors{Rows: meta.Items, Cols: towers.Dim}
	if items.Data, err = towers.EmbedItems(ctx); err != nil {
		return meta, err
	}
	return dataset.AddUserVectors(ctx, data, from, out, name, users, items)
}

// embedRequests returns an embedding for each request. Requests of one user and day share it.
func embedRequests(ctx context.Context, data *dataset.Dataset, towers *model.TowerSet) (dataset.Vectors, error) {
	if err := data.LoadAll(ctx); err != nil {
		return dataset.Vectors{}, err
	}
	requests, err := data.LoadRequests(ctx, 0, data.Users())
	if err != nil {
		return dataset.Vectors{}, err
	}
	var users, state []int32 // of states; state of each request
	var ends []int64
	for _, r := range requests {
		user, end := r.User[r.Index], r.TimeMS[r.Index]/dayMS*dayMS-1
		if n := len(users); n == 0 || users[n-1] != user || ends[n-1] != end {
			users, ends = append(users, user), append(ends, end)
		}
		state = append(state, int32(len(users)-1))
	}
	embeddings := dataset.Vectors{Rows: len(users), Cols: towers.Dim}
	if embeddings.Data, err = towers.EmbedUsers(ctx, users, ends, statesAtATime); err != nil {
		return dataset.Vectors{}, err
	}
	out := dataset.Vectors{Rows: len(requests), Cols: towers.Dim}
	for _, s := range state {
		out.Data = append(out.Data, embeddings.Row(int(s))...)
	}
	return out, nil
}
