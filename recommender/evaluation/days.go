package evaluation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// mostDayUsers is the largest number of users that are scored on some days.
const mostDayUsers = 2000

// Days is a time on which a model was not trained, with the users who chose something in it. The
// model has seen no user's targets, so training users count too. Users and items are scored with
// what was known when the days began.
type Days struct {
	*validation
	untilMS    int64
	catalogue  *scoring.Catalogue
	trendHours int       // that fit these days best
	firstMS    []int64   // by item: the time of its first action; after the beginning without one
	future     [][]int32 // by member: its positives on items that cannot be ranked yet
}

// OpenDays returns the days after fromMS and up to untilMS. The model reads o.Data. The targets are
// the positives in later, which is o.Data or a data set that has grown from it.
func OpenDays(o Options, later *dataset.Dataset, fromMS, untilMS int64) (*Days, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	return openDays(&o, later, fromMS, untilMS, 0)
}

// openDays is OpenDays for the users from the number firstUser on.
func openDays(o *Options, later *dataset.Dataset, fromMS, untilMS int64, firstUser int) (d *Days, err error) {
	p := &population{data: o.Data, meta: o.Data.Meta(), items: o.Data.Meta().Items}
	d = &Days{validation: &validation{population: p, endMS: fromMS, threads: o.Threads}, untilMS: untilMS}
	d.firstMS = slices.Repeat([]int64{fromMS + 1}, p.items)
	for u := range o.Data.Whole().Users() {
		q := o.Data.Whole().User(u)
		for i, item := range q.Item[:q.Past(fromMS+1)] {
			d.firstMS[item] = min(d.firstMS[item], q.TimeMS[i])
		}
	}
	p.beginStage(o, "terms")
	p.retired = listRetiredBy(o.Data, fromMS)
	laterMeta := later.Meta()
	for u := range o.Data.Users() {
		q := o.Data.User(u)
		m := member{user: int32(u), endMS: fromMS, history: q.Past(fromMS + 1)}
		if u < firstUser || m.history < o.MinHistory {
			continue
		}
		if later != o.Data {
			q = findUser(later, q.ID)
		}
		m.targets, _ = listPositives(&q, laterMeta.Positive, q.Past(fromMS+1), q.Past(untilMS+1))
		m.targets = slices.DeleteFunc(m.targets, p.isRetired)
		if len(m.targets) > 0 {
			p.members = append(p.members, m)
		}
	}
	p.members = thinOut(p.members, mostDayUsers)
	d.future = make([][]int32, len(p.members))
	for k := range p.members {
		m := &p.members[k]
		d.future[k] = slices.DeleteFunc(slices.Clone(m.targets), d.isKnown)
		m.targets = slices.DeleteFunc(m.targets, func(item int32) bool { return !d.isKnown(item) })
	}
	if len(p.members) > 0 {
		if d.catalogue, err = o.catalogues.fit(o.Data, fromMS); err == nil {
			d.trendHours = d.chooseTrendHours(d.catalogue)
		}
	}
	return d, err
}

// findUser returns the actions of a user, which are none if the data set does not have the user.
func findUser(d *dataset.Dataset, id string) dataset.Sequence {
	m := d.Meta()
	if u, ok := sort.Find(m.Users, func(i int) int { return m.CompareUsers(id, d.User(i).ID) }); ok {
		return d.User(u)
	}
	return dataset.Sequence{}
}

// isKnown tells whether an item had an action when the days began.
func (d *Days) isKnown(item int32) bool { return int(item) < d.items && d.firstMS[item] <= d.endMS }

// scoreWithTowers calls do with the towers' scores of each member, as scoreMembers does. Items
// without an earlier action are left out: their vectors may know the evaluated days.
func (d *Days) scoreWithTowers(ctx context.Context, o Options, c *scoring.Catalogue, do func(w *workspace, k int, scores []float64)) error {
	if len(d.members) == 0 {
		return nil
	}
	o.Data, o.evaluated = d.data, d.data
	e, err := openEmbedder(ctx, &o, d.endMS)
	if err != nil {
		return err
	}
	towers, err := e.searchFor(ctx, d.population, c, d.isKnown, recallAt)
	if t := o.Terms; t != nil {
		towers.trend = min(t.Trend, t.ForNewItems().Trend)
	}
	if err == nil {
		err = scoreMembers(ctx, d.population, towers, d.threads, do)
	}
	return errors.Join(err, e.Close())
}

// youngDays is the age up to which an item counts as young.
const youngDays = 14

// DayRecalls has the Recall@10 of each user who has targets of a kind, in the order of the users.
// An item that first appears during the days is a target that no ranking finds.
type DayRecalls struct {
	All []float64 `json:"all"`
	// of the targets that are new to the user, in a ranking without the user's history
	NewOnly []float64 `json:"new_only"`
	// of the targets on items whose first action is less than 14 days before the days, or later, in
	// the ranking of All
	Young []float64 `json:"young"`
}

// Append adds the users of other days.
func (r *DayRecalls) Append(other DayRecalls) {
	r.All, r.NewOnly, r.Young = append(r.All, other.All...), append(r.NewOnly, other.NewOnly...), append(r.Young, other.Young...)
}

// measureUser returns the recalls of member k. It removes the member's history from newOnly.
func (d *Days) measureUser(w *workspace, k int, all, newOnly []float64) (r DayRecalls) {
	m := &d.members[k]
	measure := func(scores []float64, targets []int32) []float64 {
		n := len(targets) + len(d.future[k])
		if n == 0 {
			return nil
		}
		return []float64{w.measureRecall(scores, targets) * float64(len(targets)) / float64(n)}
	}
	r.All = measure(all, m.targets)
	r.Young = measure(all, slices.DeleteFunc(slices.Clone(m.targets), func(item int32) bool {
		return d.endMS-d.firstMS[item] >= youngDays*dayMS
	}))
	r.NewOnly = measure(newOnly, w.removeHistory(m, newOnly))
	return r
}

func joinUsers(users []DayRecalls) (r DayRecalls) {
	for _, u := range users {
		r.Append(u)
	}
	return r
}

// Measure returns the recalls of the model that o names: of its whole score with o.Terms, and of
// its towers alone. It also returns what ScoreTerms does.
func (d *Days) Measure(ctx context.Context, o Options) (whole, towers DayRecalls, scores TermScores, err error) {
	wholes, alones, grid := make([]DayRecalls, len(d.members)), make([]DayRecalls, len(d.members)), d.newGrid()
	window := &scoring.Terms{TrendHours: d.trendHours}
	if o.Terms != nil {
		window.TrendHours = o.Terms.TrendHours
	}
	c, inOnePass := d.catalogue.For(window), window.TrendHours == d.trendHours
	err = d.scoreWithTowers(ctx, o, c, func(w *workspace, k int, scores []float64) {
		prediction := w.predictTerms(c, k)
		if inOnePass {
			grid.measureMember(w, k, scores, prediction)
		}
		alones[k] = d.measureUser(w, k, scores, w.copyScores(scores))
		newOnly := w.copyScores(scores)
		if o.Terms != nil {
			prediction.AddTerms(scores, o.Terms)
			prediction.AddTerms(newOnly, o.Terms.ForNewItems())
		}
		wholes[k] = d.measureUser(w, k, scores, newOnly)
	})
	if scores = grid.sum(); err == nil && !inOnePass {
		scores, err = d.ScoreTerms(ctx, o)
	}
	return joinUsers(wholes), joinUsers(alones), scores, err
}

// MeasureBaselines returns the recalls of the named baselines, or else of all. The days must begin
// at the cut of the data set.
func (d *Days) MeasureBaselines(ctx context.Context, names ...string) (map[string]DayRecalls, error) {
	if d.endMS != d.meta.CutMS {
		return nil, fmt.Errorf("measure baselines: the days begin at %d, want the cut, %d", d.endMS, d.meta.CutMS)
	}
	all := map[string]DayRecalls{}
	if len(d.members) == 0 {
		return all, nil
	}
	o := &Options{Data: d.data, Threads: d.threads}
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	baselines, err := newBaselines(ctx, o, d.population, d.catalogue.Related)
	if err != nil {
		return nil, err
	}
	for _, name := range baselineNames {
		if len(names) > 0 && !slices.Contains(names, name) {
			continue
		}
		users := make([]DayRecalls, len(d.members))
		err := scoreMembers(ctx, d.population, baselines[name], d.threads, func(w *workspace, k int, scores []float64) {
			users[k] = d.measureUser(w, k, scores, w.copyScores(scores))
		})
		if err != nil {
			return nil, fmt.Errorf("baseline %s: %w", name, err)
		}
		all[name] = joinUsers(users)
	}
	return all, nil
}
