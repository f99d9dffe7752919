// Package replay simulates the last days of a log, and measures what the daily loop gains. Each
// evening it adds the day to the data set and trains; the models then rank the catalogue for the
// users of the next day.
//
// It compares three ways to keep a model:
//
//	weekly   a training from nothing every seventh day
//	frozen   the weekly model of the first shown day
//	daily    a warm start every day, with a fifth of the weekly steps in a week
//
// Each ranks with the learned score, which is fitted anew every evening. Two more rankings have no
// model: counts_alone has the learned score's network, and terms_alone has the terms.
//
// All read the same data sets, so the frozen model has new items and the present popularity too. A
// week before the first shown day, all begin with one model. That week chooses the first weights
// of terms_alone, and the baseline. Begin with Run.
package replay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/internal/stats"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

const (
	dayMS = 24 * 60 * 60 * 1000
	week  = 7
	// saving is the ratio of the weekly model's steps to those of the daily loop.
	saving = 5
)

// Options are the flags of ringleader bench replay.
type Options struct {
	Opener  open.Opener
	Jobs    []string // files; each names the data set with its log
	Set     []string // for all jobs
	Days    int      // that are shown
	Earlier int      // days by which the last one lies before the end of the log
	Seeds   int
	Rates   []float64 // of the daily loops, as fractions of the job's learning rate
	Log     io.Writer // receives a line for each day
}

// Run replays the log of each job.
func Run(ctx context.Context, o Options) (*Report, error) {
	if o.Days < 1 || o.Earlier < 0 || o.Seeds < 1 || len(o.Rates) == 0 || !(slices.Min(o.Rates) > 0) {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--days %d, --earlier %d, --seeds %d, --rates %v: "+
			"want at least 1, 0 and 1, and rates above 0", o.Days, o.Earlier, o.Seeds, o.Rates))
	}
	report := &Report{}
	for _, file := range o.Jobs {
		l, err := replayJob(ctx, &o, file)
		if err != nil {
			return nil, fmt.Errorf("replay %s: %w", file, err)
		}
		report.Logs = append(report.Logs, l)
	}
	return report, nil
}

// replay is the replay of one log.
type replay struct {
	*Options
	spec    job.Spec
	history *history
	dev     device.Device
	today   *day
	arms    []*arm
	early   map[string]*evaluation.DayRecalls // of the baselines, before the first shown day
	terms   []evaluation.TermScores           // of the recent days, without towers
	report  *Log
	runs    int
}

// arm is one way to keep a model, with one seed.
type arm struct {
	name  string
	seed  int
	rate  float64 // of a daily loop; else 0
	model *open.Checkpoint
	steps int64 // of a daily loop so far
}

const (
	weekly      = "weekly"
	frozen      = "frozen"
	termsAlone  = "terms_alone"
	countsAlone = "counts_alone"
)

func replayJob(ctx context.Context, o *Options, file string) (_ *Log, err error) {
	r := &replay{Options: o, early: map[string]*evaluation.DayRecalls{}}
	if r.spec, _, err = o.Opener.LoadJob(ctx, file, o.Set); err != nil {
		return nil, err
	}
	if w := r.spec.What; w.HasProgram() || w.Task != "" || w.Steps == 0 || w.Start != (job.Start{}) {
		return nil, exitcode.With(exitcode.Input,
			errors.New("want a model of embeddings with what.steps, and no what.program, what.task or what.start"))
	}
	dir, err := scratch.CreateTemp("ringleader-replay-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	data, closeData, err := o.Opener.OpenData(ctx, r.spec.What.Data)
	if err != nil {
		return nil, err
	}
	r.history, err = openHistory(ctx, data, dir.Path)
	if err := errors.Join(err, closeData()); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.history.close()) }()
	if r.dev, err = cpu.Open(cpu.Options{}); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.dev.Close()) }()
	r.report = &Log{Name: r.spec.Name, Steps: r.spec.What.Steps}
	return r.report, r.liveDays(ctx)
}

// liveDays replays the week before the shown days, and these. Day 0 is the first shown one.
func (r *replay) liveDays(ctx context.Context) (err error) {
	m := r.history.all.TrafficSpan()
	firstMS := (m.LastMS/dayMS - int64(r.Earlier+r.Days)) * dayMS // without a last, partial day
	if firstMS-2*week*dayMS < m.FirstMS {
		return exitcode.With(exitcode.Input, fmt.Errorf("the log begins on %s: want two weeks before the first day, %s",
			formatDay(m.FirstMS), formatDay(firstMS)))
	}
	if r.today, err = r.history.importUntil(ctx, firstMS-week*dayMS); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.today.remove()) }()
	for seed := range r.Seeds {
		r.arms = append(r.arms, &arm{name: weekly, seed: seed}, &arm{name: frozen, seed: seed})
		for _, rate := range r.Rates {
			r.arms = append(r.arms, &arm{name: fmt.Sprintf("daily %g", rate), seed: seed, rate: rate})
		}
	}
	changed := false // the data set, since the daily loops have trained
	for n := -week; n < r.Days; n++ {
		if err := r.trainArms(ctx, n, changed); err != nil {
			return err
		}
		untilMS := firstMS + int64(n+1)*dayMS
		next, err := r.history.addDay(ctx, r.today, untilMS)
		if changed = next != nil; err != nil {
			return err
		} else if !changed {
			continue
		}
		err = errors.Join(r.measureDay(ctx, n, next, untilMS), r.today.remove())
		if r.today = next; err != nil {
			return err
		}
		fmt.Fprintf(r.Log, "%s: %s, day %d of %d\n", r.spec.Name, formatDay(untilMS-1), n+1, r.Days)
	}
	r.report.summarize(r.Seeds)
	return nil
}

// trainArms trains the models that rank on day n.
func (r *replay) trainArms(ctx context.Context, n int, changed bool) (err error) {
	var fresh *arm // the weekly arm of the seed, which comes before the others
	for _, a := range r.arms {
		spec := r.spec
		spec.What.Seed += uint64(a.seed)
		switch due := spec.What.Steps*int64(n+week)/(week*saving) - a.steps; {
		case a.name == weekly:
			if fresh = a; n%week == 0 {
				a.model, err = r.trainJob(ctx, spec)
			}
		case n == -week || a.name == frozen && n <= 0:
			a.model = fresh.model
		case a.rate > 0 && changed && due > 0:
			spec.What.Steps, spec.What.Start.From = due, a.model.URL
			spec.What.Optimizer.LR *= a.rate
			a.model, err = r.trainJob(ctx, spec)
			a.steps += due
		}
		if err != nil {
			return fmt.Errorf("train %s: %w", a.name, err)
		}
	}
	return r.removeRuns()
}

// trainJob trains a job on today's data set, as ringleader local does.
func (r *replay) trainJob(ctx context.Context, spec job.Spec) (*open.Checkpoint, error) {
	spec.What.Data, spec.What.DataDigest, spec.How.Store = r.today.dir, "", ""
	spec.How.Checkpoint, spec.How.Evaluate, spec.How.StopAt = job.Checkpoint{Keep: 1}, job.Evaluate{}, 0
	spec.How.Deadlines.Hang = job.Duration(time.Minute) // the only worker has no replacement
	if _, err := r.Opener.PinData(ctx, &spec); err != nil {
		return nil, err
	}
	r.runs++
	dir := filepath.Join(r.history.dir, fmt.Sprint("run-", r.runs))
	o := local.Options{Job: spec, Dir: dir, Coordinators: 1, Workers: 1}
	if _, err := local.Run(ctx, r.Opener, o, progress.New(io.Discard, false, time.Now)); err != nil {
		return nil, err
	}
	return r.Opener.Stores.LoadCheckpointWithJob(ctx, dir, r.Log)
}

// removeRuns deletes the runs whose models no arm has any more.
func (r *replay) removeRuns() error {
	dirs, err := filepath.Glob(filepath.Join(r.history.dir, "run-*"))
	for _, dir := range dirs {
		if !slices.ContainsFunc(r.arms, func(a *arm) bool { return a.model.RunURL == dir }) {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return err
}

// measureDay ranks today's catalogue for the users of day n, which next has.
func (r *replay) measureDay(ctx context.Context, n int, next *day, untilMS int64) error {
	days, err := evaluation.OpenDays(evaluation.Options{Data: r.today.Dataset}, next.Dataset, r.today.Meta().CutMS, untilMS)
	if err != nil {
		return err
	}
	result := Day{Number: n + 1, Date: formatDay(untilMS - 1), rows: map[row][]evaluation.DayRecalls{}}
	if n >= 0 {
		if err := r.measureArms(ctx, days, &result); err != nil {
			return err
		}
	}
	o := evaluation.Options{Job: r.spec.What, OpenTowers: evaluation.OpenZeroTowers, Terms: evaluation.BestTerms(r.terms)}
	recalls, _, scores, err := days.Measure(ctx, o)
	if err != nil {
		return err
	}
	r.terms = evaluation.KeepRecent(append(r.terms, scores))
	result.add(row{termsAlone, wholeScore}, recalls)
	var chosen []string
	if n >= 0 {
		chosen = []string{r.report.Baseline}
	}
	baselines, err := days.MeasureBaselines(ctx, chosen...)
	if err != nil {
		return err
	}
	if n < 0 {
		r.chooseBaseline(baselines)
		return nil
	}
	result.add(row{Name: r.report.Baseline}, baselines[r.report.Baseline])
	r.report.Days = append(r.report.Days, result)
	return nil
}

// measureArms fits the learned score on today's data set, and ranks with each arm and with none.
func (r *replay) measureArms(ctx context.Context, days *evaluation.Days, result *Day) error {
	network, err := scoring.FitNetwork(ctx, r.today.Dataset, 0)
	if err != nil {
		return err
	}
	counts, err := scoring.NewLearned(r.today.Dataset, network, r.today.Meta().CutMS)
	if err != nil {
		return err
	}
	for _, a := range r.arms {
		o, err := r.prepareArm(ctx, a)
		if err != nil {
			return err
		}
		weights, err := evaluation.WeighTowers(ctx, o, network)
		if err != nil {
			return err
		}
		o.Learned = counts.WithTowers(weights)
		whole, errWhole := days.MeasureLearned(ctx, o)
		towers, errTowers := days.MeasureTowers(ctx, o)
		if err := errors.Join(errWhole, errTowers); err != nil {
			return err
		}
		result.add(row{a.name, wholeScore}, whole)
		result.add(row{a.name, towersAlone}, towers)
	}
	alone, err := days.MeasureLearned(ctx, evaluation.Options{OpenTowers: evaluation.OpenZeroTowers, Learned: counts})
	result.add(row{countsAlone, wholeScore}, alone)
	return err
}

// prepareArm returns the model of an arm for today's data set.
func (r *replay) prepareArm(ctx context.Context, a *arm) (o evaluation.Options, err error) {
	o = evaluation.Options{Job: a.model.Job.What, Device: r.dev, Data: r.today.Dataset}
	was, errWas := dataset.ParseInputs(a.model.Manifest.Inputs)
	now, errNow := r.today.Inputs(ctx, o.Job)
	if err := errors.Join(errWas, errNow); err != nil {
		return o, err
	}
	o.Params, _, err = model.Adapt(o.Job, a.model.State.Params, was, now)
	return o, err
}

// chooseBaseline adds a day before the shown ones, and chooses the baseline that was best so far.
func (r *replay) chooseBaseline(baselines map[string]evaluation.DayRecalls) {
	best := -1.0
	for _, name := range slices.Sorted(maps.Keys(baselines)) {
		if r.early[name] == nil {
			r.early[name] = &evaluation.DayRecalls{}
		}
		r.early[name].Append(baselines[name])
		if recall := stats.Mean(r.early[name].All); recall > best {
			best, r.report.Baseline = recall, name
		}
	}
}

func formatDay(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.DateOnly) }
