package evaluation

import (
	"context"
	"slices"

	"gonum.org/v1/gonum/floats"

	"github.com/ringleader-dev/ringleader/scoring"
)

// TermScores says how well each setting of the terms did on some days that the towers had not
// seen. The scores of several days and of successive models add up.
type TermScores struct {
	FromMS  int64 `json:"from_ms"` // the targets are later
	UntilMS int64 `json:"until_ms"`
	Users   int   `json:"users"`
	// sums of the users' Recall@10, by setting: for all items, and for lists of new items
	All     []float64 `json:"all"`
	NewOnly []float64 `json:"new_only"`
}

// The settings of TermScores, the simplest first. Stored scores of another length are left out, so
// a change of the settings must change their number.
var allSettings, newSettings = listSettings()

func listSettings() (all, newOnly []scoring.Terms) {
	trends := append(slices.Clone(trendGrid), .8, 1.6) // unseen days need more
	for _, t := range listNext() {
		for _, t.Trend = range trends {
			if all = append(all, t); t.LeaveOut {
				newOnly = append(newOnly, listRelated(t)...)
			}
		}
	}
	return all, newOnly
}

// keptDays is the age at which scores no longer count.
const keptDays = 14

// KeepRecent returns the scores that end in the 14 days up to the end of the last ones.
func KeepRecent(scores []TermScores) []TermScores {
	return slices.DeleteFunc(slices.Clone(scores), func(s TermScores) bool {
		return scores[len(scores)-1].UntilMS-s.UntilMS >= keptDays*dayMS ||
			len(s.All) != len(allSettings) || len(s.NewOnly) != len(newSettings)
	})
}

// BestTerms returns the terms with the highest recall over the recent scores, or nil if these have
// too few users.
func BestTerms(scores []TermScores) *scoring.Terms {
	all, newOnly, users := make([]float64, len(allSettings)), make([]float64, len(newSettings)), 0
	for _, s := range KeepRecent(scores) {
		floats.Add(all, s.All)
		floats.Add(newOnly, s.NewOnly)
		users += s.Users
	}
	if users < fewestValidationUsers {
		return nil
	}
	chosen, forNew := allSettings[findHighest(all)], newSettings[findHighest(newOnly)]
	chosen.NewOnly = &forNew
	return &chosen
}

// ScoreTerms scores all settings of the terms, with the towers of the model that o names.
func (d *Days) ScoreTerms(ctx context.Context, o Options) (TermScores, error) {
	g := d.newGrid()
	err := d.scoreWithTowers(ctx, o, func(w *workspace, k int, scores []float64) {
		g.measureMember(w, k, scores, d.predictTerms(d.catalogue, k))
	})
	return g.sum(), err
}

// grid has the recalls of all settings, by member.
type grid struct {
	*Days
	all, newOnly [][]float64
}

func (d *Days) newGrid() *grid {
	return &grid{d, make([][]float64, len(d.members)), make([][]float64, len(d.members))}
}

func (g *grid) sum() TermScores {
	s := TermScores{
		FromMS: g.endMS, UntilMS: g.untilMS, Users: len(g.members),
		All: make([]float64, len(allSettings)), NewOnly: make([]float64, len(newSettings)),
	}
	for k := range g.members {
		if g.all[k] != nil { // nil after an error
			floats.Add(s.All, g.all[k])
			floats.Add(s.NewOnly, g.newOnly[k])
		}
	}
	return s
}

// shortlistTop is the number of best items that a setting puts on the shortlist.
const shortlistTop = 3 * recallAt

// listShort returns the targets of member k, and the best items of the settings at the corners and
// in the middle of the grid, ascending. Ranking only these is dozens of times as fast, and other
// items hardly reach the first ten places of a setting in between.
func (g *grid) listShort(w *workspace, k int, towers []float64, p *scoring.Prediction) []int32 {
	short := slices.Clone(g.members[k].targets)
	for _, t := range []scoring.Terms{{}, {LeaveOut: true}, {LeaveOut: true, Related: 1}, {LeaveOut: true, Related: 8}} {
		for _, t.Next = range []float64{0, 10, 40} {
			scores, trend := w.copyScores(towers), 0.0
			p.AddTerms(scores, &t)
			for _, next := range []float64{0, .2, 1.6} {
				p.AddTerms(scores, &scoring.Terms{Trend: next - trend})
				w.top, trend = topItems(w.top, scores, shortlistTop), next
				short = append(short, w.top...)
			}
		}
	}
	slices.Sort(short)
	return slices.Compact(short)
}

// measureMember stores the recalls of member k. It does not change the towers' scores.
func (g *grid) measureMember(w *workspace, k int, towers []float64, p *scoring.Prediction) {
	short := g.listShort(w, k, towers, p)
	pick := func(scores []float64) (some []float64) {
		for _, item := range short {
			some = append(some, scores[item])
		}
		return some
	}
	term := func(t scoring.Terms) []float64 {
		scores := w.copyScores(towers)
		clear(scores)
		p.AddTerms(scores, &t)
		return pick(scores)
	}
	next, related, trend := term(scoring.Terms{Next: 1}), term(scoring.Terms{Related: 1}), term(scoring.Terms{Trend: 1})
	base, had := pick(towers), term(scoring.Terms{LeaveOut: true})
	var targets, newTargets []int32 // places on the shortlist
	for _, item := range g.members[k].targets {
		place, _ := slices.BinarySearch(short, item)
		if targets = append(targets, int32(place)); had[place] == 0 {
			newTargets = append(newTargets, int32(place))
		}
	}
	measure := func(settings []scoring.Terms, targets []int32) (recalls []float64) {
		for _, t := range settings {
			scores := w.copyScores(base)
			floats.AddScaled(scores, t.Next, next)
			floats.AddScaled(scores, t.Related, related)
			floats.AddScaled(scores, t.Trend, trend)
			if t.LeaveOut {
				floats.Add(scores, had)
			}
			recalls = append(recalls, w.measureRecall(scores, targets))
		}
		return recalls
	}
	g.all[k], g.newOnly[k] = measure(allSettings, targets), measure(newSettings, newTargets)
}
