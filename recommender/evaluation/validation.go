package evaluation

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/stats"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

const (
	mostValidationUsers   = 1000
	fewestValidationUsers = 20
)

// validation holds held-out users with earlier targets than those of the evaluation: the positives
// in the window before the cut, or the last positive but one. The terms of the model's score and
// the setting of TIFU-KNN are chosen on these targets.
type validation struct {
	*population
	endMS   int64 // time up to which the actions of the training users are known
	threads int
}

// newValidation returns nil if there are too few users to choose a setting.
func newValidation(o *Options) *validation {
	p := &population{data: cmp.Or(o.evaluated, o.Data), meta: o.Data.Meta(), items: o.Data.Meta().Items}
	p.meta.CutMS = scoring.FindPresent(o.Data, p.meta.CutMS)
	protocol := o.Protocol
	if p.meta.HasLeaveOneOut() {
		protocol = LastItem // the training has seen all targets before the second last one
	}
	for u := range p.data.Users() {
		if !p.mayHaveTargets(u) {
			continue
		}
		q, m := p.data.User(u), member{user: int32(u)}
		if m.takeTargets(&q, &p.meta, protocol, 1); m.history >= o.MinHistory && len(m.targets) > 0 {
			p.members = append(p.members, m)
		}
	}
	if len(p.members) < fewestValidationUsers {
		return nil
	}
	p.members = thinOut(p.members, mostValidationUsers)
	p.beginStage(o, "settings")
	v := &validation{population: p, endMS: p.members[0].endMS, threads: o.Threads}
	if protocol != Window {
		v.endMS = p.meta.CutMS // the users have no common window
	}
	return v
}

// adjustScores turns the scores that all settings share into the scores of one setting.
type adjustScores func(setting int, scores []float64)

// measureSettings returns the Recall@10 of each setting, on all targets and on new targets. s
// computes the scores that all settings share. adjust returns the function for the scores of member
// k.
func (v *validation) measureSettings(
	ctx context.Context, s source, settings int, adjust func(w *workspace, k int) adjustScores,
) (all, newOnly []float64, err error) {
	recalls := make([][]float64, 2*settings) // on all targets, then on new ones
	for i := range recalls {
		recalls[i] = make([]float64, len(v.members))
	}
	err = scoreMembers(ctx, v.population, s, v.threads, func(w *workspace, k int, shared []float64) {
		m, adjustMember := &v.members[k], adjust(w, k)
		for i := range settings {
			scores := w.copyScores(shared)
			adjustMember(i, scores)
			recalls[i][k] = w.measureRecall(scores, m.targets)
			recalls[settings+i][k] = w.measureRecall(scores, w.removeHistory(m, scores))
		}
	})
	for i := range settings {
		all, newOnly = append(all, stats.Mean(recalls[i])), append(newOnly, stats.Mean(recalls[settings+i]))
	}
	return all, newOnly, err
}

// findHighest returns the index of the highest recall, and the first of equal ones.
func findHighest(recalls []float64) int { return slices.Index(recalls, slices.Max(recalls)) }

// measureRecall returns the recall of the targets, and 0 without targets.
func (w *workspace) measureRecall(scores []float64, targets []int32) float64 {
	return w.measurePlaces(scores, w.list.Twins, w.placesOf(targets))
}

// measurePlaces is measureRecall for any list of scores, and the places of targets in it.
func (w *workspace) measurePlaces(scores []float64, twins, targets []int32) float64 {
	if len(targets) == 0 {
		return 0
	}
	w.top = topItems(w.top, scores, recallAt)
	h := newHits(recallAt, scores, w.top)
	h.twins = twins
	return h.meanRecall(targets)
}
