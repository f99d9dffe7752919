package evaluation

import (
	"context"
	"errors"
	"slices"

	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// The rows that a report of the learned score shows beside the baselines.
const (
	countsName    = "counts_alone"
	withTermsName = "towers_with_terms"
)

// IsBaseline tells whether a row of Report.Baselines is a rival, not a part of the model's score.
func IsBaseline(name string) bool {
	return !slices.Contains([]string{towersName, termsName, countsName, withTermsName}, name)
}

// WeighTowers is scoring.WeighTowers for the model that o names. It reads Data, Job, Params, Device
// and OpenTowers.
func WeighTowers(ctx context.Context, o Options, n *scoring.Network) (scoring.TowerWeights, error) {
	e, err := openEmbedder(ctx, &o, 0)
	if err != nil {
		return scoring.TowerWeights{}, err
	}
	embed := func(users []int32, atMS int64) ([]float32, error) {
		return e.EmbedUsers(ctx, users, slices.Repeat([]int64{atMS}, len(users)), usersAtATime)
	}
	weights, err := scoring.WeighTowers(ctx, o.Data, n, scoring.Towers{Dim: e.Dim, Items: e.items, EmbedUsers: embed})
	return weights, errors.Join(err, e.Close())
}

// scoreLearned calls do with the learned scores of each member, as scoreMembers does: first for the
// lists of all items, then for those of new items. only is that of searchFor.
func (e *embedder) scoreLearned(
	ctx context.Context, p *population, only func(int32) bool, threads int, do func(w *workspace, k int, newOnly bool),
) error {
	s, err := e.searchFor(ctx, p, nil, only, p.countPlaces())
	for _, s.newOnly = range []bool{false, true} {
		if err == nil {
			err = scoreMembers(ctx, p, s, threads, func(w *workspace, k int, _ []float64) { do(w, k, s.newOnly) })
		}
	}
	return err
}

func (e *embedder) rankLearned(ctx context.Context, p *population, threads int) (*ranking, error) {
	r := newRanking(len(p.members))
	return r, e.scoreLearned(ctx, p, nil, threads, func(w *workspace, k int, newOnly bool) {
		if m, scores := &p.members[k], w.list.Products; newOnly {
			r.newOnly[k] = w.measureTargets(scores, w.removeHistory(m, scores))
		} else {
			r.all[k] = w.measureTargets(scores, m.targets)
		}
	})
}

// rankWithCountsAlone ranks the catalogue with the learned score, without the towers.
func rankWithCountsAlone(ctx context.Context, o Options, p *population) (*ranking, error) {
	o.OpenTowers = OpenZeroTowers
	e, err := openEmbedder(ctx, &o, 0)
	if err != nil {
		return nil, err
	}
	e.useLearned(o.Learned)
	p.beginStage(&o, countsName)
	r, err := e.rankLearned(ctx, p, o.Threads)
	return r, errors.Join(err, e.Close())
}

// useLearned makes the embedder rank with a learned score in place of its terms.
func (e *embedder) useLearned(l *scoring.Learned) {
	e.closeSearch()
	e.learned = l
	if l != nil && !slices.ContainsFunc(e.items, func(x float32) bool { return x != 0 }) {
		e.learned = l.WithTowers(scoring.TowerWeights{}) // the mix belongs to other towers
	}
}

// MeasureLearned returns the recalls of the model that o names, with the score o.Learned.
func (d *Days) MeasureLearned(ctx context.Context, o Options) (DayRecalls, error) {
	o.Data, o.evaluated = d.data, d.data
	e, err := openEmbedder(ctx, &o, d.endMS)
	if err != nil {
		return DayRecalls{}, err
	}
	e.useLearned(o.Learned)
	users := make([]DayRecalls, len(d.members))
	err = e.scoreLearned(ctx, d.population, d.isKnown, d.threads, func(w *workspace, k int, newOnly bool) {
		if r := d.measureUser(w, k, w.list.Products, w.list.Products); newOnly {
			users[k].NewOnly = r.NewOnly
		} else {
			users[k] = r
		}
	})
	return joinUsers(users), errors.Join(err, e.Close())
}

// MeasureTowers returns the recalls of the towers of the model that o names.
func (d *Days) MeasureTowers(ctx context.Context, o Options) (DayRecalls, error) {
	users := make([]DayRecalls, len(d.members))
	err := d.scoreWithTowers(ctx, o, nil, func(w *workspace, k int, scores []float64) { users[k] = d.measureUser(w, k, scores, scores) })
	return joinUsers(users), err
}

// keepProfiles makes the population read each history only once for the learned score, although
// four lists need it: with and without the towers, of all items and of new ones. From then on, all
// scores must have the same counts. To bound the memory, only the first members are kept.
func (p *population) keepProfiles() {
	p.profiles = make([]*scoring.Profile, min(len(p.members), mostPopulation))
}

// profileOf returns the profile of member k.
func (p *population) profileOf(k int, l *scoring.Learned, newOnly bool) *scoring.Profile {
	if k >= len(p.profiles) {
		return l.Profile(p.readActions(k), newOnly)
	}
	if p.profiles[k] == nil {
		p.profiles[k] = l.Profile(p.readActions(k), false)
	}
	return l.Reweigh(p.profiles[k], newOnly)
}
