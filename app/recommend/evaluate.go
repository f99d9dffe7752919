// Package recommend does the work of the recommender's commands: evaluate, embed, recommend,
// serve, data add and data terms.
package recommend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/paired"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// EvaluateOptions are the flags of ringleader evaluate.
type EvaluateOptions struct {
	Data          string
	Staleness     []evaluation.Staleness
	Protocol      evaluation.Protocol
	SkipBaselines bool
	TowersOnly    bool // no terms for repeats, related items and trends
	// TermsBeforeCut chooses the terms on the window before the cut, which the towers have seen.
	TermsBeforeCut bool
	Device         devices.DeviceOptions // the zero value is the CPU
	Score          Score
	CountAllUsers  bool             // see evaluation.Options
	K              int              // the same
	Against        *open.Checkpoint // an older model of the same kind; may be nil
	Waivers        objection.Waivers
}

// Evaluate evaluates a checkpoint that was loaded with its job. Notes go to warn.
func Evaluate(ctx context.Context, opener open.Opener, c *open.Checkpoint, o EvaluateOptions, warn io.Writer) (*evaluation.Report, error) {
	if o.Against == nil {
		return evaluateModel(ctx, opener, c, o, warn)
	}
	// The old model comes first, because it is the one that may have trained on the evaluated days.
	once := o
	once.Staleness = nil
	old, err := evaluateModel(ctx, opener, o.Against, once, warn)
	if err != nil {
		return nil, fmt.Errorf("--against: %w", err)
	}
	report, err := evaluateModel(ctx, opener, c, o, warn)
	if err != nil {
		return nil, err
	}
	for _, note := range old.Notes {
		if !slices.Contains(report.Notes, note) {
			report.Notes = append(report.Notes, "--against: "+note)
		}
	}
	var users []paired.User
	for u, recall := range report.PerUser[evaluation.Once].All {
		users = append(users, paired.User{New: recall, Old: old.PerUser[evaluation.Once].All[u], Weight: 1})
	}
	report.Against, report.PerUser = paired.Compare(paired.Recall, users), nil
	return report, nil
}

func evaluateModel(ctx context.Context, opener open.Opener, c *open.Checkpoint, o EvaluateOptions, warn io.Writer) (_ *evaluation.Report, err error) {
	if err := o.Score.check(); err != nil {
		return nil, err
	}
	data, closeData, err := opener.OpenData(ctx, o.Data)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	f, err := fitToData(ctx, opener, c, data, warn)
	if err != nil {
		return nil, err
	}
	open := data.OpenSampleOfAll
	if o.TowersOnly && o.SkipBaselines { // nothing is counted
		open = data.OpenSample
	}
	sample, err := open(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, sample.Close()) }()
	if all, used := data.Meta(), sample.Meta(); used.Users < all.Users && all.HasLeaveOneOut() {
		fmt.Fprintf(warn, "ringleader: note: the evaluation uses a random sample: %d of %d users\n", used.Users, all.Users)
	} else if used.Users < all.Users {
		fmt.Fprintf(warn, "ringleader: note: the evaluation uses a random sample: %d of %d held-out users, and %d of %d training users for the fitted baselines\n",
			used.HeldoutUsers, all.HeldoutUsers, used.Users-used.HeldoutUsers, all.Users-all.HeldoutUsers)
	}
	if err := o.checkTrainedDays(f, sample); err != nil {
		return nil, err
	}
	losses, err := runs.ReadLosses(c.RunURL, c.State.Step)
	if err != nil {
		return nil, err
	}
	dev, err := openDevice(o.Device, warn)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	towers, closeProgram, err := openTowers(ctx, opener, c, data, warn)
	if err != nil {
		return nil, err
	}
	defer closeProgram()
	options := evaluation.Options{Data: sample, OpenTowers: towers, Job: c.Job.What, Params: f.params, Device: dev, Losses: losses,
		Staleness: o.Staleness, Protocol: o.Protocol, TowersOnly: o.TowersOnly, SkipBaselines: o.SkipBaselines, Progress: showStages(ctx),
		PerUser: o.Against != nil, K: o.K, CountAllUsers: o.CountAllUsers, SeenUntilMS: f.trainedUntilMS, OtherImport: f.otherImport}
	if err := o.addScore(ctx, opener, f, &options, warn); err != nil {
		return nil, err
	}
	if err := o.checkTermDays(f, &options); err != nil {
		return nil, err
	}
	report, err := evaluation.Run(ctx, options)
	if err != nil || report.Targets != evaluation.Window {
		return report, err
	}
	late, err := evaluateLate(ctx, opener, c, options, sample.Meta().HeldoutUsers < data.Meta().HeldoutUsers)
	report.AddLate(late)
	return report, err
}

// checkTrainedDays objects if a model has trained up to the time of a target. It has never seen the
// held-out users, but it knows what the others chose on those days.
func (o *EvaluateOptions) checkTrainedDays(f *fitted, sample *dataset.Dataset) error {
	seen, all := o.countSeenTargets(f, sample, f.trainedUntilMS)
	if seen == 0 {
		return nil
	}
	until := dataset.FormatTime(f.trainedUntilMS)
	return o.Waivers.Check(objection.TrainedDays.Object(
		fmt.Sprintf("the model has trained on actions up to %s, which covers the time of %d of the %d targets after the cut %s, so its figures would be too high",
			until, seen, all, dataset.FormatTime(sample.Meta().CutMS)),
		fmt.Sprintf("evaluate it on later days, from a data add with --cut at %s or later, or train it on this data set", until)))
}

// checkTermDays is checkTrainedDays for stored terms, if the model ranks with them.
func (o *EvaluateOptions) checkTermDays(f *fitted, options *evaluation.Options) error {
	if o.TowersOnly || options.Learned != nil {
		return nil
	}
	seen, all := o.countSeenTargets(f, options.Data, options.TermsUntilMS)
	if seen == 0 {
		return nil
	}
	return o.Waivers.Check(objection.TrainedDays.Object(
		fmt.Sprintf("the stored terms were chosen on actions up to %s, which covers the time of %d of the %d targets, so the figures would be too high",
			dataset.FormatTime(options.TermsUntilMS), seen, all),
		"evaluate on later days, or pass --terms-before-cut or --score learned"))
}

// countSeenTargets returns how many targets lie between the cut and a time. It counts none for the
// other protocols, which evaluate on the days of the training by design, or for another import,
// which may be of another log.
func (o *EvaluateOptions) countSeenTargets(f *fitted, sample *dataset.Dataset, untilMS int64) (seen, all int) {
	m := sample.Meta()
	if f.otherImport || untilMS == 0 || untilMS <= m.CutMS || m.HasLeaveOneOut() || cmp.Or(o.Protocol, evaluation.Window) != evaluation.Window {
		return 0, 0
	}
	for u := range m.HeldoutUsers {
		s := sample.Actions(u)
		from, end := m.EvalRange(&s)
		for i := from; i < end && from >= dataset.MinHistory; i++ {
			if m.Positive[s.Action[i]] {
				if all++; s.TimeMS[i] <= untilMS {
					seen++
				}
			}
		}
	}
	return seen, all
}

// addScore gives an evaluation the stored terms and the learned score, as far as the flags want.
func (o *EvaluateOptions) addScore(ctx context.Context, opener open.Opener, f *fitted, options *evaluation.Options, warn io.Writer) error {
	score, m := o.Score, options.Data.Meta()
	if o.TermsBeforeCut {
		score = cmp.Or(score, TermsScore)
	} else if err := f.addStoredTerms(ctx, opener.Stores, options, warn); err != nil {
		return err
	}
	if o.TowersOnly {
		return nil
	}
	isLearned, err := score.isLearned(options.Terms, !m.HasLeaveOneOut() && cmp.Or(o.Protocol, evaluation.Window) == evaluation.Window, warn)
	if isLearned && m.CutMS < m.LastMS && m.HeldoutUsers > 0 { // or nobody can be evaluated
		options.Learned, err = newScoreSource(opener, options.Data, m.CutMS).fitScore(ctx, f, *options)
	}
	return err
}

// evaluateLate describes the items that came after the cut of o.Data, or returns nil if no held-out
// user chose one.
func evaluateLate(ctx context.Context, opener open.Opener, c *open.Checkpoint, o evaluation.Options, sampled bool) (_ *evaluation.LateItems, err error) {
	log, err := o.Data.ReadLate(ctx)
	if err != nil {
		return nil, open.WithStoreCode(err)
	}
	m, late := o.Data.Meta(), evaluation.CountLate(o.Data, log, sampled)
	if late == nil || c.Job.What.HasProgram() {
		return late, nil
	}
	whole, closeWhole, err := openWhole(ctx, o.Data, m.CutMS)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closeWhole()) }()
	f, err := fitToData(ctx, opener, c, whole, io.Discard)
	if err != nil {
		return nil, err
	}
	if err := whole.LoadAll(ctx); err != nil {
		return nil, err
	}
	o.Data, o.Params = whole, f.params
	return late, late.Measure(ctx, o, m.Items)
}
