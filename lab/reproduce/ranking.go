package reproduce

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

// RankingTable is the name of the table that RunRanking makes. It is the offline analogue of the
// paper's online experiment: rankers that differ only in what they know of the user.
const RankingTable = "ranking"

// rankingArm is a ranker. All arms have the same data, steps and other features.
type rankingArm struct {
	name, settings string
	what           string // what the ranker knows of the user
	// results of the arm in table 2 of the paper; empty: the paper has no such arm
	paper string
}

const longTerm = "pinnerformer" // user vectors of the trained model

var rankingArms = []rankingArm{
	// The control comes first.
	{
		name: "PinnerSage", settings: "user: pinnersage, tower: none, match: false",
		what: "weighted average of 20 clusters of the user's items",
	},
	{
		name: "PinnerFormer", settings: "user: " + longTerm + ", tower: none, match: false",
		what: "embedding as of the start of the day", paper: "+7.5 % repins, +9.1 % ad clicks",
	},
	{
		name: "PinnerFormer + encoder", settings: "user: " + longTerm + ", tower: transformer, match: false",
		what:  "embedding, and the last 100 actions through the paper's transformer",
		paper: "+12.5 % repins, +14.0 % ad clicks",
	},
	{
		name: "PinnerSage + real-time", settings: "user: pinnersage, tower: mean, match: true",
		what: "clusters, and counts of the last 100 actions that resemble the item (not in the paper)",
	},
	{
		name: "PinnerFormer + real-time", settings: "user: " + longTerm + ", tower: mean, match: true",
		what: "embedding, and counts of the last 100 actions that resemble the item (not in the paper)",
	},
	{
		name:     "PinnerFormer + encoder + match counts",
		settings: "user: " + longTerm + ", tower: transformer, match: true", what: "embedding, transformer and counts",
	},
	{
		name: "PinnerFormer + TransAct", settings: "user: " + longTerm + ", tower: transact, match: false",
		what: "embedding, and a transformer that reads each of the last actions together with the item",
	},
}

// RunRanking trains a model of embeddings, and then every ranker once for each seed. It compares
// them on the requests that no ranker trained. Finished runs in o.Dir are used again.
func RunRanking(ctx context.Context, o Options, log io.Writer) (r *RankingReport, err error) {
	arms, err := selectRankingArms(o.Arms)
	if err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	err = o.withRankerLab(ctx, log, o.makeRankingData, func(l *rankerLab) (err error) {
		r, err = l.compareArms(ctx, arms)
		return err
	})
	return r, err
}

// compareArms trains the arms, and compares them with one another, with the scores of other
// programs and with popularity.
func (l *rankerLab) compareArms(ctx context.Context, arms []rankingArm) (*RankingReport, error) {
	var rankers []ranking.Ranker
	for _, a := range arms {
		trained, err := l.trainSeeds(ctx, a)
		if err != nil {
			return nil, err
		}
		r, err := l.scoreSeeds(ctx, a.name, trained)
		if err != nil {
			return nil, err
		}
		rankers = append(rankers, r)
	}
	for _, text := range l.o.Scores {
		s, err := l.shown.ReadScores(text)
		if err != nil {
			return nil, exitcode.With(exitcode.Input, fmt.Errorf("--scores %w", err))
		}
		rankers = append(rankers, ranking.Ranker{Name: s.Name, Seeds: []*ranking.Scores{s}})
	}
	popular, err := l.shown.Popularity(ctx)
	if err != nil {
		return nil, err
	}
	c, err := l.o.Opener.Stores.LoadCheckpoint(ctx, filepath.Join(l.o.Dir, longTerm), io.Discard)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", longTerm, err)
	}
	r := &RankingReport{LongTerm: c.State.Step}
	r.Report = l.shown.Compare(l.data.Meta().Name,
		append(rankers, ranking.Ranker{Name: popular.Name, Seeds: []*ranking.Scores{popular}, Plain: true})...)
	r.Claims = judgeClaims(arms, r.Labels[0].Rankers)
	for _, a := range arms {
		r.Explained = append(r.Explained, a.name+"\t"+a.what)
	}
	return r, nil
}

// selectRankingArms returns the arms with the given names, or all without names. The first one is
// always there, because the others are compared with it.
func selectRankingArms(names []string) (arms []rankingArm, err error) {
	var known []string
	for i, a := range rankingArms {
		known = append(known, a.name)
		if i == 0 || len(names) == 0 || slices.Contains(names, a.name) {
			arms = append(arms, a)
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("--arms %q: allowed: %s", name, strings.Join(known, ", "))
		}
	}
	return arms, nil
}

// makeRankingData returns the folder of the data set on which rankers train and are judged.
func (o *Options) makeRankingData(ctx context.Context, log io.Writer) (string, error) {
	whole, err := o.writeOnce(ctx, "data", func(folder string) error { return o.addLongTermVectors(ctx, folder, log) })
	if err == nil && o.ValidationDays > 0 {
		name := fmt.Sprintf("validation-%g-days", o.ValidationDays)
		return o.writeOnce(ctx, name, func(folder string) error { return o.cutValidationDays(ctx, whole, folder) })
	}
	return whole, err
}

// addLongTermVectors trains the model of embeddings, and writes a copy of the data set with its
// user vectors.
func (o *Options) addLongTermVectors(ctx context.Context, folder string, log io.Writer) error {
	g, err := o.newGrid(ctx)
	if err != nil {
		return err
	}
	if g.meta.Ranking == nil {
		return exitcode.With(exitcode.Input,
			fmt.Errorf("--data %s: it has no ranking requests; import it with --requests", g.o.Data))
	}
	g.o.Set = nil // it changes the rankers
	if err := g.loadBaseJob(ctx); err != nil {
		return err
	}
	began, dir := time.Now(), filepath.Join(o.Dir, longTerm)
	if _, _, err := trainJob(ctx, o.Opener, g.base, dir, o.Workers); err != nil {
		return err
	}
	fmt.Fprintf(log, "%s: trained %d steps in %.0f s\n", longTerm, g.base.LastStep(), time.Since(began).Seconds())
	_, err = recommend.AddUserVectors(ctx, o.Opener, dir, g.o.Data, folder, longTerm, log)
	return err
}

// cutValidationDays writes a copy of a data set, which ends where the evaluation begins. Rankers
// are judged on its last days.
func (o *Options) cutValidationDays(ctx context.Context, from, folder string) (err error) {
	data, closeData, err := o.Opener.OpenData(ctx, from)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	meta := data.Meta()
	cutMS := meta.Ranking.CutMS - int64(o.ValidationDays*24*60*60*1000)
	if cutMS <= meta.WindowStartMS() {
		return exitcode.With(exitcode.Usage, fmt.Errorf("--validation-days %g: want fewer days than the rankers train on, from %s to %s",
			o.ValidationDays, dataset.FormatTime(meta.WindowStartMS()), dataset.FormatTime(meta.Ranking.CutMS)))
	}
	dev, err := cpu.Open(cpu.Options{})
	if err != nil {
		return err
	}
	_, err = recommend.RewriteImpressions(ctx, data, folder, dev, func(s *impressions.Source) { s.CutMS, s.UntilMS = cutMS, s.CutMS })
	return errors.Join(err, dev.Close())
}
