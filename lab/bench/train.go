package bench

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/ranker"
	"github.com/ringleader-dev/ringleader/recommender/recsource"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
	"github.com/ringleader-dev/ringleader/worker/device/timed"
)

// TrainOptions are the flags of ringleader bench train.
type TrainOptions struct {
	Common
	Data   string // URL of a data set
	Preset string
	Set    []string // fields of the job, as in --set
	Task   string   // recspec.TaskRank for a ranker, which has no preset; otherwise empty
}

// MeasureTraining times the first steps of a job on a data set.
func MeasureTraining(ctx context.Context, o TrainOptions) (_ *StepReport, err error) {
	if err := o.checkCommon(); err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	what, err := o.makeJob(ctx)
	if err != nil {
		return nil, err
	}
	inner, err := devices.OpenDevice(devices.DeviceOptions{Name: "cpu", ISA: what.ISA, Lanes: o.Threads})
	if err != nil {
		return nil, err
	}
	dev := timed.Wrap(inner)
	defer func() { err = errors.Join(err, dev.Close()) }()
	w, err := o.openTraining(ctx, dev, what, o.Data, exitcode.Input)
	if err != nil {
		return nil, err
	}
	defer w.close()
	return w.measureSteps(ctx, &o.Common)
}

// makeJob returns a job that is long enough to keep the learning rate constant while it is
// measured.
func (o *TrainOptions) makeJob(ctx context.Context) (job.What, error) {
	doc := fmt.Sprintf("name: bench\nwhat: {data: %q, steps: 1000000, model: {preset: %q}}\n", o.Data, o.Preset)
	if o.Task != "" {
		doc = fmt.Sprintf("name: bench\nwhat: {data: %q, steps: 1000000, task: %q}\n", o.Data, o.Task)
	}
	spec, err := job.Parse([]byte(doc), ".", o.Set...)
	if err != nil {
		return job.What{}, exitcode.With(exitcode.Usage, err)
	}
	_, err = o.Opener.PinData(ctx, &spec)
	return spec.What, err
}

// openTraining opens the training of a job on a data set. The workload has the name of the data
// set. unfit is the exit code for a job that cannot be trained on the data.
func (o *Common) openTraining(
	ctx context.Context, dev *timed.Device, what job.What, dataURL string, unfit int,
) (_ *workload, err error) {
	ds, closeData, err := o.Opener.OpenData(ctx, dataURL)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(exitcode.With(unfit, err), closeData())
		}
	}()
	w := &workload{name: ds.Meta().Name, what: what, dev: dev}
	w.closeData = func() { _ = closeData() } // the data was only read
	if w.model, err = model.NewTrainable(what, ds.Meta()); err != nil {
		return nil, err
	}
	source, err := recsource.OnData(ctx, what, ds)
	if err != nil {
		return nil, err
	}
	if what.Task == recspec.TaskRank {
		var log *impressions.Log
		if log, err = impressions.Open(ctx, ds); err != nil {
			return nil, err
		}
		w.closeData = func() { _ = errors.Join(log.Close(), closeData()) }
		w.sizeOf, err = sizeRankerSteps(ctx, log, what)
	} else {
		w.sizeOf, err = sizeSequenceSteps(ctx, ds, what)
	}
	for shard := range ringleader.Shard(what.Shards) {
		err = errors.Join(err, source.OpenShards(ctx, shard))
	}
	if err != nil {
		return nil, err
	}
	return w, w.openEngine(source)
}

// sizeSequenceSteps returns a function that measures the steps of a model of users and items.
func sizeSequenceSteps(ctx context.Context, ds *dataset.Dataset, what job.What) (func(ringleader.Step) stepSize, error) {
	sampler, err := dataset.NewSampler(ds, what)
	if err != nil {
		return nil, err
	}
	var b dataset.Batch
	return func(step ringleader.Step) stepSize { return drawStep(sampler, &b, what, step) }, sampler.OpenAll(ctx)
}

// sizeRankerSteps returns a function that measures the steps of a ranker. It counts a request as a
// user, and a past action as a token.
func sizeRankerSteps(ctx context.Context, log *impressions.Log, what job.What) (func(ringleader.Step) stepSize, error) {
	r, err := ranker.OpenForTraining(ctx, log, what)
	if err != nil {
		return nil, err
	}
	reader, err := log.NewReader(r.Packer, what.Ranker.User)
	if err != nil {
		return nil, err
	}
	sampler := impressions.NewSampler(reader, what)
	for shard := range ringleader.Shard(what.Shards) {
		if err := sampler.OpenShards(ctx, shard); err != nil {
			return nil, err
		}
	}
	var b impressions.Batch
	return func(step ringleader.Step) (s stepSize) {
		for shard := range ringleader.Shard(what.Shards) {
			before := cpuTime()
			sampler.Batch(&b, step, shard)
			s.drawing += cpuTime() - before
			s.draws++
			s.users += len(b.Request)
			s.tokens += len(b.PastItem)
			s.impressions += len(b.Item)
		}
		return s
	}, nil
}

// drawStep draws the users of a step once more, to measure the drawing and the step's size.
func drawStep(sampler *dataset.Sampler, b *dataset.Batch, what job.What, step ringleader.Step) stepSize {
	s := stepSize{items: what.Shards * (what.Negatives.InBatch + what.Negatives.Random), learnItems: true}
	for shard := range what.Shards {
		before := cpuTime()
		sampler.Batch(b, step, ringleader.Shard(shard))
		s.drawing += cpuTime() - before
		s.draws++
		s.users += len(b.User)
		s.tokens += len(b.Item)
		for u := range b.User {
			n := int(b.Offset[u+1] - b.Offset[u])
			s.squares += n * n
		}
	}
	return s
}
