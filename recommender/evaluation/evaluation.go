// Package evaluation measures how well a model predicts the next actions of users, and compares it
// with simple baselines. Begin with Run.
//
// # Protocol
//
// The evaluated users were never trained on and have at least MinHistory actions up to the cut of
// the data set. They are embedded at the cut. Their targets are their positives in the evaluation
// window after the cut; users without targets are not evaluated. For each target, the protocol
// computes the probability that the target is among the 10 best items of the whole catalogue.
// Recall@10 is the mean over a user's targets, averaged over users. Targets do not compete with
// each other. Repeated actions on one item count as several targets. Ties count by expected rank:
// with g items strictly better and e other items equal, the probability is (10-g)/(e+1), limited to
// 0 and 1. (Counting only strictly better items would favour models that give many items the same
// score.)
//
// Every figure exists twice: for all targets, and for new targets only. For the latter, all items
// of the user's history are removed from the targets and from the ranking. Where people buy the
// same things again, their own history is the strongest baseline on all targets. A model without
// item identities is compared fairly on new targets.
//
// P90 coverage is the smallest fraction of the catalogue that makes up 90 % of the 10 best items of
// all users. Interest entropy is the entropy (natural logarithm) of the interests of a user's 50
// best items, averaged over users. Both are taken over the population: the evaluated users and the
// training users, of which a regular sample is used if there are many.
//
// # Hits and gain
//
// The literature on splits by time reports HR@10 and NDCG@10. Both are computed on the ranking
// without the user's history. HR@10 is the fraction of users with at least one new target among the
// 10 best. NDCG@10 is the sum of 1/log2(1+place) over the targets found, divided by that of a
// ranking that begins with the targets. Repeated actions on one item are one target here. Both are
// expectations over all orders of equal items. Items without an action before the cut stay in the
// ranking and among the targets, because a content model can find them; papers that drop them tend
// to report higher figures.
//
// # Intervals
//
// Intervals are 95 % bootstrap intervals: 1000 resamples of the users, with replacement, from the
// 2.5th to the 97.5th percentile. The difference of two rankings is resampled with the same users
// for both, so it can be clear although the two intervals overlap. An interval shows how much the
// figures would change with other users. It does not show how much they would change with another
// seed of the training.
//
// # Staleness
//
// A served embedding is as old as the pipeline that makes it. Once, Daily and Realtime score each
// target with the embedding that would exist at the time of the target. All three use the same
// targets: new targets are items that the user did not have up to the cut. The rankings differ from
// target to target, so coverage and entropy are measured at the cut only, as are the baselines.
//
// # Score
//
// Options.Learned is fitted before the cut, and knows nothing of the evaluation window. Without it,
// the model's score is the product of the two towers plus the terms of package scoring. The terms
// have one set of weights for all items and one for new items. Each set has the best recall on its
// own targets, on days that the towers were not trained on: towers that know the days make trends
// look useless. For a model that was trained up to the cut, these are the days of the evaluation
// window, and the training users choose. So the targets of the evaluated users have no part in it,
// but the three weights know the time. Without Options.TrainedUntilMS, held-out users choose on the
// window before the cut. The baseline TIFU-KNN always chooses its setting in that way. The other
// baselines have no setting that depends on the data.
//
// The same inputs give the same report, byte for byte, on any number of threads.
package evaluation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// Options of an evaluation.
type Options struct {
	Data   *dataset.Dataset
	Job    job.What             // the sizes of the model
	Params []checkpoints.Tensor // parameters of a state, in the model's order
	Device device.Device        // computes the embeddings, and searches the items
	// OpenTowers opens what computes the embeddings of a job with a program. It is nil for the
	// other jobs, and then Params and Device are needed.
	OpenTowers func(ctx context.Context) (model.Towers, error)

	Protocol   Protocol // empty means Window, or LastItem with a leave-one-out split
	MinHistory int      // fewest actions before the targets; 0 means 5, or 1 with leave-one-out
	Threads    int      // threads that rank; 0 means one for each CPU
	// K adds the figures for lists of that length, up to MaxK. 0: only those for 10 items.
	K int
	// SkipBaselines leaves the baselines out. They do not depend on the step of a job.
	SkipBaselines bool
	// Staleness lists the cases to evaluate besides Once, which is always evaluated.
	Staleness []Staleness
	// Losses are the losses of the training, in the order of steps, if they are known. Only the
	// HTML page shows them.
	Losses []curves.StepLoss
	// CoverageUsers is the largest number of users for coverage and entropy. The evaluated users
	// are always included. 0 means 4096.
	CoverageUsers int
	// TowersOnly leaves out the terms of package scoring.
	TowersOnly bool
	// Learned is the model's score as of the cut, for the protocol Window. The terms then only make
	// rows to compare with. nil: the model ranks with the terms.
	Learned *scoring.Learned
	// CountAllUsers lets the baselines of popularity and of similar items count the held-out users'
	// actions up to the cut too, as the learned score does. It needs the protocol Window.
	CountAllUsers bool
	// SeenUntilMS is TrainedUntilMS for the notes about leaks alone. OtherImport says that the
	// model was trained on a data set with a split of its own.
	SeenUntilMS int64
	OtherImport bool
	// Terms are the weights that are stored with the model. nil: they are chosen.
	Terms *scoring.Terms
	// TermsUntilMS is the end of the days on which Terms were chosen, or 0.
	TermsUntilMS int64
	// TrainedUntilMS is the time of the last action that the training may have seen. The terms are
	// chosen on later days, if there are enough. 0: they are chosen on the window before the cut.
	TrainedUntilMS int64
	// RewindVectors returns the vectors of added items as of a time before the cut, as
	// importer.RewindVectors does. Without it, these vectors know the days that choose the terms.
	RewindVectors func(ctx context.Context, asOfMS int64) (map[int32][]float32, error)
	// IgnoreRetired ranks retired items like all others. A job sets it, because its results must
	// follow from the data set's digest, which does not cover retirements.
	IgnoreRetired bool
	// PerUser adds the recall of every user to the report, for each staleness.
	PerUser bool
	// Progress is told for how many users a stage is done, by several goroutines. It may be nil.
	Progress func(stage string, done, users int)

	// evaluated has the actions of the evaluated users. It is Data, except with a leave-one-out
	// split, where Data ends before the targets. All that is fitted reads Data.
	evaluated  *dataset.Dataset
	catalogues catalogues // of Data
}

const (
	recallAt       = 10
	entropyAt      = 50
	mostPopulation = 4096
	resamples      = 1000
)

// Run evaluates a model and, on the same users, the baselines.
func Run(ctx context.Context, o Options) (_ *Report, err error) {
	defer wrapError(&err, "evaluate")
	if err := o.open(ctx); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, o.close()) }()
	p, err := preparePopulation(&o)
	if err != nil {
		return nil, err
	}
	e, err := openEmbedder(ctx, &o, 0)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	if !o.TowersOnly {
		if err := e.setTerms(ctx, &o); err != nil {
			return nil, err
		}
	}
	model, parts, err := e.rankModel(ctx, &o, p)
	if err != nil {
		return nil, err
	}
	r := newReport(&o)
	r.Notes, r.Result, r.Terms = e.Notes, p.summarizeRanking(model), e.terms
	if o.Learned != nil {
		r.Score, r.Notes = &o.Learned.Summary, append(r.Notes, o.Learned.Notes...)
	}
	r.noteLeaks(&o, p)
	r.noteRetired(p)
	if tied := p.countTiedTargets(); o.Protocol != Window && tied > 0 {
		r.Notes = append(r.Notes, fmt.Sprintf(tiedTargets, tied, p.evaluated))
	}
	if !o.SkipBaselines {
		if err := r.addBaselines(ctx, &o, p, model, parts); err != nil {
			return nil, err
		}
	}
	p.profiles = nil // each staleness has other histories
	r.Protocol += r.describeScore(e.chosenOn)
	if err := r.addStaleness(ctx, &o, p, e, model); err != nil {
		return nil, err
	}
	return r, nil
}

// Baselines evaluates only the baselines. It needs no model in the options.
func Baselines(ctx context.Context, o Options) (_ map[string]Result, err error) {
	defer wrapError(&err, "evaluate baselines")
	if err := o.open(ctx); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, o.close()) }()
	p, err := preparePopulation(&o)
	if err != nil {
		return nil, err
	}
	return evaluateBaselines(ctx, &o, p, nil)
}

// wrapError puts the action in front of an error.
func wrapError(err *error, action string) {
	if *err != nil {
		*err = fmt.Errorf("%s: %w", action, *err)
	}
}

func preparePopulation(o *Options) (*population, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	p := newPopulation(o.evaluated, o.MinHistory, o.Protocol)
	p.k = o.K
	if !o.IgnoreRetired {
		p.retireItems(o.Data.RetiredItems())
	}
	p.limitMembers(o.CoverageUsers)
	if p.evaluated > 0 {
		return p, nil
	}
	if p.retiredTargets > 0 {
		return nil, fmt.Errorf("data set %s has no user to evaluate, because all %d targets are retired items: "+
			"want a data set from before their retirement", p.meta.Name, p.retiredTargets)
	}
	if o.Protocol == Window && p.meta.CutMS == p.meta.LastMS {
		return nil, fmt.Errorf("data set %s has no user to evaluate, because its cut is its last action: "+
			"want one from `ringleader data add` or `import` with --eval-days", p.meta.Name)
	}
	when := fmt.Sprintf("up to the cut and a positive in the %g days after it", p.meta.EvalDays)
	if o.Protocol != Window {
		when = "before the " + o.Protocol.describeTarget()
	}
	return nil, fmt.Errorf("data set %s has no user to evaluate: of %d users, hold-out %g, "+
		"no held-out user has %d actions %s", p.meta.Name, p.meta.Users, p.meta.Holdout, o.MinHistory, when)
}

// open is setDefaults, and opens the targets of a leave-one-out split. Call close after it.
func (o *Options) open(ctx context.Context) (err error) {
	if err := o.setDefaults(); err != nil {
		return err
	}
	o.catalogues = catalogues{}
	if m := o.Data.Meta(); m.HasLeaveOneOut() {
		o.evaluated, err = o.Data.OpenWithTargets(ctx)
	}
	return err
}

func (o *Options) close() error {
	if o.evaluated == o.Data {
		return nil
	}
	return o.evaluated.Close()
}

// setDefaults checks the options and fills in the defaults.
func (o *Options) setDefaults() error {
	if o.Data == nil {
		return errors.New("no data set")
	}
	if o.MinHistory < 0 || o.Threads < 0 || o.CoverageUsers < 0 {
		return fmt.Errorf("min history %d, threads %d, coverage users %d: want none negative",
			o.MinHistory, o.Threads, o.CoverageUsers)
	}
	if o.K < 0 || o.K > MaxK {
		return fmt.Errorf("k %d: want 1 to %d", o.K, MaxK)
	}
	var err error
	m := o.Data.Meta()
	if o.Protocol, err = chooseProtocol(o.Protocol, &m); err != nil {
		return err
	}
	if o.Protocol != Window && slices.ContainsFunc(o.Staleness, func(s Staleness) bool { return s != Once }) {
		return fmt.Errorf("staleness %q with protocol %s: want only once, because there is one target",
			o.Staleness, o.Protocol)
	}
	if o.Protocol != Window && o.CountAllUsers {
		return fmt.Errorf("count all users with protocol %s: want %s, because the baselines would count the targets", o.Protocol, Window)
	}
	for _, s := range o.Staleness {
		if err := s.check(); err != nil {
			return err
		}
	}
	if m.HasLeaveOneOut() {
		o.MinHistory = cmp.Or(o.MinHistory, 1)
	}
	o.MinHistory, o.evaluated = cmp.Or(o.MinHistory, dataset.MinHistory), cmp.Or(o.evaluated, o.Data)
	o.Threads = cmp.Or(o.Threads, runtime.GOMAXPROCS(0))
	o.CoverageUsers = cmp.Or(o.CoverageUsers, mostPopulation)
	return nil
}

// evaluateBaselines evaluates the baselines, and compares them with the model unless model is nil.
func evaluateBaselines(ctx context.Context, o *Options, p *population, model *ranking) (map[string]Result, error) {
	related, err := o.fitEASE(p.meta.CutMS)
	if err != nil {
		return nil, err
	}
	baselines, err := newBaselines(ctx, o, p, related)
	if err != nil {
		return nil, err
	}
	all := map[string]Result{}
	for _, name := range baselineNames {
		p.beginStage(o, name)
		r, err := rankCatalogue(ctx, p, baselines[name], o.Threads)
		if err != nil {
			return nil, fmt.Errorf("baseline %s: %w", name, err)
		}
		all[name] = p.compareRanking(r, model)
	}
	return all, nil
}

// compareRanking summarizes a ranking, and says how far the model is ahead unless model is nil.
func (p *population) compareRanking(r, model *ranking) Result {
	result := p.summarizeRanking(r)
	if model != nil {
		lead := model.compareTo(r)
		result.ModelMinus = &lead
	}
	return result
}
