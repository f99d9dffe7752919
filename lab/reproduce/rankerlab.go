package reproduce

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
	"github.com/ringleader-dev/ringleader/recommender/ranker"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

// rankerLab trains rankers with a local data set, and scores its impressions.
type rankerLab struct {
	o      *Options
	log    io.Writer
	folder string
	data   *dataset.Dataset
	shown  *ranking.Impressions
	dev    device.Device
}

// trainedRanker is the result of a ranking job.
type trainedRanker struct {
	what  job.What
	state *checkpoints.State
}

// withRankerLab checks the options and locks the directory of the runs. It then calls do with the
// data set whose folder makeData returns.
func (o *Options) withRankerLab(
	ctx context.Context, log io.Writer, makeData func(context.Context, io.Writer) (string, error),
	do func(*rankerLab) error,
) (err error) {
	if err := o.prepareOptions(); err != nil {
		return err
	}
	unlock, err := lockDir(o.Dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	l := &rankerLab{o: o, log: log}
	if l.folder, err = makeData(ctx, log); err != nil {
		return err
	}
	data, closeData, err := o.Opener.OpenAllData(ctx, l.folder)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	l.data = data
	shown, err := impressions.Open(ctx, data)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, shown.Close()) }()
	if l.shown, err = ranking.Load(ctx, shown, ranking.Selection{}); err != nil {
		return err
	}
	if l.dev, err = cpu.Open(cpu.Options{}); err != nil {
		return err
	}
	return errors.Join(do(l), l.dev.Close())
}

// writeOnce returns the folder of a data set in the directory of the runs. It calls write unless an
// earlier command has completed the data set. The data set gets its name when it is complete, so a
// folder with this name that is no data set belongs to the user.
func (o *Options) writeOnce(ctx context.Context, name string, write func(folder string) error) (string, error) {
	folder := filepath.Join(o.Dir, name)
	if _, err := os.Lstat(folder); err == nil {
		if _, err := o.Opener.ReadDataMeta(ctx, folder); err != nil {
			return "", fmt.Errorf("--dir: want a directory without the folder %s, or remove it: %w", name, err)
		}
		return folder, nil
	}
	partial := filepath.Join(o.Dir, "."+name+".partial")
	if err := os.RemoveAll(partial); err != nil { // of an interrupted command
		return "", exitcode.With(exitcode.Input, fmt.Errorf("--dir: %w", err))
	}
	if err := write(partial); err != nil {
		return "", err
	}
	return folder, os.Rename(partial, folder)
}

// rankingJob is the job of an arm. Its numbers: requests of each of 4 shards in a step, steps,
// settings.
const rankingJob = "name: ranking\nwhat:\n  task: rank\n  seed: 1\n" +
	"  shards: 4\n  users_per_shard: %d\n  steps: %d\n  ranker: {%s}\n"

const (
	rankingEpochs = 2
	// rankingRows is the number of impressions in a step.
	rankingRows = 512
)

// trainSeeds trains an arm once for each seed. Finished runs are used again.
func (l *rankerLab) trainSeeds(ctx context.Context, a rankingArm) (trained []trainedRanker, err error) {
	r := l.data.Meta().Ranking
	perShard := max(1, int(rankingRows*int64(r.Requests)/(4*r.Impressions)))
	steps := (rankingEpochs*r.TrainRequests + 4*perShard - 1) / (4 * perShard)
	file := filepath.Join(l.o.Dir, "ranker.yaml")
	if err := atomicfile.WriteFile(file, fmt.Appendf(nil, rankingJob, perShard, steps, a.settings), 0o644); err != nil {
		return nil, err
	}
	for seed := 1; seed <= l.o.Seeds; seed++ {
		set := []string{"what.data=" + l.folder, fmt.Sprintf("what.seed=%d", seed), "how.checkpoint.keep=1"}
		spec, _, err := l.o.Opener.LoadJob(ctx, file, append(set, l.o.Set...))
		if err != nil {
			return nil, err
		}
		began, dir := time.Now(), filepath.Join(l.o.Dir, "runs", spec.What.Digest().String())
		_, state, err := trainJob(ctx, l.o.Opener, spec, dir, l.o.Workers)
		if err != nil {
			return nil, fmt.Errorf("%s, seed %d: %w", a.name, seed, err)
		}
		fmt.Fprintf(l.log, "%s, seed %d: step %d, state digest %s after %.0f s\n",
			a.name, seed, state.Step, state.Digest(), time.Since(began).Seconds())
		trained = append(trained, trainedRanker{spec.What, state})
	}
	return trained, nil
}

// scoreSeeds scores the impressions with the rankers of all seeds.
func (l *rankerLab) scoreSeeds(ctx context.Context, name string, trained []trainedRanker) (ranking.Ranker, error) {
	out := ranking.Ranker{Name: name}
	for _, t := range trained {
		r, err := l.shown.OpenRanker(ctx, ranker.Trained{What: t.what})
		if err != nil {
			return out, fmt.Errorf("%s: %w", name, err)
		}
		scores, err := l.shown.Score(ctx, r, t.state.Params, l.dev, ranking.Hourly)
		if err != nil {
			return out, fmt.Errorf("%s: %w", name, err)
		}
		out.Seeds = append(out.Seeds, scores)
	}
	return out, nil
}
