package recommend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// VectorOptions are the flags of ringleader data add-vectors.
type VectorOptions struct {
	Checkpoint string
	Data       string
	Out        string                // a local folder
	CopiedTo   string                // as in importer.Options
	Name       string                // of the vectors
	Device     devices.DeviceOptions // the zero value is the CPU
	Waivers    objection.Waivers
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
	source, err := opener.Stores.OpenStore(ctx, o.Data)
	if err != nil {
		return dataset.Meta{}, err
	}
	defer source.Close()
	return importer.WriteToFolder(o.Out, dataset.FindModes(source), func(dir string) (dataset.Meta, error) { return o.writeCopy(ctx, opener, dir, warn) })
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
		reason := fmt.Sprintf("the model has trained on actions up to %s, which are the labels of the requests from %s on",
			dataset.FormatTime(f.trainedUntilMS), dataset.FormatTime(meta.WindowStartMS()))
		if err := o.Waivers.Check(objection.SeenLabels.Object(reason, "use a model that was trained on the import")); err != nil {
			return meta, err
		}
		fmt.Fprintln(warn, "warning:", leak)
	}
	dev, err := openDevice(o.Device, warn)
	if err != nil {
		return meta, err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	inputs, err := data.Inputs(ctx, f.Job.What)
	if err != nil {
		return meta, err
	}
	added := &impressions.Representation{Name: o.Name, SeenUntilMS: f.trainedUntilMS}
	if added.Model, err = model.EncodeCopy(f.Job.What, f.params, inputs); err != nil {
		return meta, err
	}
	if meta, err = RewriteImpressions(ctx, data, dir, dev, func(s *impressions.Source) { s.Added = added }); err != nil {
		return meta, err
	}
	return meta, handOnLedger(ctx, opener, data, cmp.Or(o.CopiedTo, o.Out), &meta)
}

// RewriteImpressions writes a copy of a data set to an empty folder, with changed impressions. The
// device computes the user vectors that the copy cannot share.
func RewriteImpressions(
	ctx context.Context, data *dataset.Dataset, dir string, dev device.Device, change func(*impressions.Source),
) (_ dataset.Meta, err error) {
	work, err := scratch.CreateTemp("ringleader-impressions-")
	if err != nil {
		return dataset.Meta{}, err
	}
	defer func() { err = errors.Join(err, work.Remove()) }()
	if err := data.UseKeptRequests(ctx); err != nil {
		return dataset.Meta{}, err
	}
	s := impressions.Continue(data)
	s.OpenEmbedder = model.OpenCopiesOn(func() (device.Device, error) { return dev, nil })
	change(s)
	return impressions.Rewrite(ctx, dir, work.Path, s)
}
