package recommend

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

const dayMS = 24 * 60 * 60 * 1000

// statesAtATime is the number of user embeddings that are computed together.
const statesAtATime = 256

// VectorOptions are the flags of ringleader data add-vectors.
type VectorOptions struct {
	Checkpoint string
	Data       string
	Out        string                // a local folder
	Name       string                // of the vectors
	Device     devices.DeviceOptions // the zero value is the CPU
}

// AddUserVectors is AddVectors on the CPU.
func AddUserVectors(
	ctx context.Context, opener open.Opener, checkpointURL, dataURL, out, name string, warn io.Writer,
) (meta dataset.Meta, err error) {
	return AddVectors(ctx, opener, VectorOptions{Checkpoint: checkpointURL, Data: dataURL, Out: out, Name: name}, warn)
}

// AddVectors embeds the user of each ranking request of a data set with the model of a checkpoint,
// and writes a copy of the data set with these vectors. An embedding has the actions before the day
// of the request (UTC), as a daily job would make it.
func AddVectors(ctx context.Context, opener open.Opener, o VectorOptions, warn io.Writer) (dataset.Meta, error) {
	return importer.WriteToFolder(o.Out, func(dir string) (dataset.Meta, error) { return o.writeCopy(ctx, opener, dir, warn) })
}

func (o *VectorOptions) writeCopy(ctx context.Context, opener open.Opener, dir string, warn io.Writer) (meta dataset.Meta, err error) {
	c, err := loadEmbeddingModel(ctx, opener, o.Checkpoint, warn)
	if err != nil {
		return meta, err
	}
	if c.Job.What.HasProgram() {
		return meta, exitcode.With(exitcode.Input,
			fmt.Errorf("--checkpoint %s: its network is a program; want a model of Ringleader", o.Checkpoint))
	}
	data, closeData, err := opener.OpenData(ctx, o.Data)
	if err != nil {
		return meta, err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	if meta = data.Meta(); meta.Ranking == nil {
		return meta, exitcode.With(exitcode.Input,
			fmt.Errorf("data %s: it has no ranking requests; import it with --requests", o.Data))
	}
	if err := meta.Ranking.CheckNewName(o.Name); err != nil {
		return meta, err
	}
	f, err := fitToData(ctx, opener, c, data, warn)
	if err != nil {
		return meta, err
	}
	if leak := meta.DescribeLeak(o.Name, f.trainedUntilMS); leak != "" {
		fmt.Fprintln(warn, "warning:", leak)
	}
	dev, err := openDevice(o.Device, warn)
	if err != nil {
		return meta, err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	added := &dataset.Representation{Name: o.Name, SeenUntilMS: f.trainedUntilMS}
	towers, err := f.openForRanker(ctx, dev, data, added)
	if err != nil {
		return meta, err
	}
	defer func() { err = errors.Join(err, towers.Close()) }()
	if added.Users, err = embedRequests(ctx, data.ForRanker(), towers); err != nil {
		return meta, err
	}
	added.Items = dataset.Vectors{Rows: meta.ForRanker().Items, Cols: towers.Dim}
	if added.Items.Data, err = towers.EmbedItems(ctx); err != nil {
		return meta, err
	}
	return dataset.AddRepresentation(ctx, data, dir, added)
}

// openForRanker opens the towers that embed the users and items of a ranker. If the data set can
// keep a copy of the model, it stores that copy in added, and opens the towers from it.
func (f *fitted) openForRanker(ctx context.Context, dev device.Device, data *dataset.Dataset, added *dataset.Representation) (*model.TowerSet, error) {
	rankers := data.ForRanker()
	if rankers == data {
		return model.OpenTowers(ctx, model.TowerOptions{Data: data, Job: f.Job.What, Params: f.params, Device: dev})
	}
	inputs, err := data.Inputs(ctx, f.Job.What)
	if err != nil {
		return nil, err
	}
	if added.Model, err = model.EncodeCopy(f.Job.What, f.params, inputs); err != nil {
		return nil, err
	}
	if err := rankers.LoadAll(ctx); err != nil {
		return nil, err
	}
	return model.OpenCopy(ctx, dev, rankers, added.Model)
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
