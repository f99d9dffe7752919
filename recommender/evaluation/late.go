package evaluation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/stats"
)

// LateItems describes the positives of held-out users in the evaluation window that are no targets,
// because their items are not in the catalogue of the cut.
type LateItems struct {
	Positives int     `json:"positives"`
	Share     float64 `json:"share"` // of all positives of these users in the window
	// Items is the number of items that have entered the catalogue since the cut. Among is the
	// towers' Recall@10 in a list of only these items, which are known by their texts or by the
	// user's own vectors. Both are absent if that was not measured.
	Items int     `json:"items,omitempty"`
	Among *Recall `json:"among_late_items,omitempty"`
}

// CountLate counts the positives that the evaluation of a data set leaves out. late has the actions
// on items outside its catalogue. It returns nil if there are none. If sampled is set, d has only
// the first held-out users.
func CountLate(d *dataset.Dataset, late *dataset.Log, sampled bool) *LateItems {
	m, l, inside := d.Meta(), &LateItems{}, 0
	positive := make([]bool, len(late.Types))
	for i, name := range late.Types {
		t := slices.Index(m.Types, name)
		positive[i] = t >= 0 && m.Positive[t]
	}
	count := func(q *dataset.Sequence, positive []bool) int {
		from, end := m.EvalRange(q)
		items, _ := listPositives(q, positive, from, end)
		return len(items)
	}
	last := ""
	for u := range m.HeldoutUsers {
		q := d.User(u)
		inside, last = inside+count(&q, m.Positive), q.ID
	}
	for _, q := range late.Users {
		if m.HoldsOut(q.ID) && (!sampled || m.CompareUsers(q.ID, last) <= 0) {
			l.Positives += count(&q, positive)
		}
	}
	if l.Positives == 0 {
		return nil
	}
	l.Share = stats.Round(float64(l.Positives) / float64(l.Positives+inside))
	return l
}

// Measure ranks the late items for the held-out users who chose one. o.Data has these items from
// the number first on, with vectors as of the cut.
func (l *LateItems) Measure(ctx context.Context, o Options, first int) (err error) {
	defer wrapError(&err, "evaluate late items")
	if err := o.setDefaults(); err != nil {
		return err
	}
	p := newPopulation(o.Data, o.MinHistory, Window)
	p.retireItems(o.Data.RetiredItems())
	for k := range p.members {
		m := &p.members[k]
		m.targets = slices.DeleteFunc(m.targets, func(item int32) bool { return int(item) < first })
	}
	if p.members = slices.DeleteFunc(p.members, func(m member) bool { return len(m.targets) == 0 }); len(p.members) == 0 {
		return nil
	}
	e, err := openEmbedder(ctx, &o, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	p.beginStage(&o, "late items")
	towers, err := e.searchFor(ctx, p, nil, func(item int32) bool { return int(item) >= first }, p.countPlaces())
	if err != nil {
		return err
	}
	outcomes := make([]outcome, len(p.members))
	err = scoreMembers(ctx, p, towers, o.Threads, func(w *workspace, k int, scores []float64) {
		outcomes[k] = w.measureTargets(scores, p.members[k].targets)
	})
	among := summarizeRecall(outcomes)
	retiredBefore, _ := slices.BinarySearch(p.retired, int32(first))
	l.Items = p.items - first - len(p.retired[retiredBefore:])
	l.Among = &among
	return err
}

// AddLate adds the late items to a report, with a note for people. l may be nil.
func (r *Report) AddLate(l *LateItems) {
	if r.Late = l; l == nil {
		return
	}
	r.Notes = append(r.Notes, fmt.Sprintf("%.0f %% of the held-out users' positives in the window (%d) are on items "+
		"outside the catalogue of the cut, and are no targets", 100*l.Share, l.Positives))
	if a := l.Among; a != nil {
		r.Notes = append(r.Notes, fmt.Sprintf("in a list of only the %d items that are new since the cut, the towers have "+
			"a Recall@10 of %s (%s; %d users), and a random order %s", l.Items, formatFigure(a.RecallAt10),
			formatInterval(a.Interval), a.Users, formatFigure(min(1, recallAt/float64(l.Items)))))
	}
}
