package evaluation

import (
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// population holds the users whose 10 best items are ranked.
type population struct {
	data      *dataset.Dataset
	meta      dataset.Meta
	items     int
	interest  []int32 // interest of each item; -1 for none; empty if the data set has no interests
	interests int
	members   []member // sorted by user
	evaluated int      // number of members with targets
	k         int      // Options.K
	stage     string
	progress  func(stage string, done, users int) // may be nil

	retired        []int32 // items that no ranking has, ascending; see retireItems
	retiredTargets int     // positives on these items that would have been targets

	profiles []*scoring.Profile // of the first members; see keepProfiles
}

// beginStage names what the members are ranked for from now on.
func (p *population) beginStage(o *Options, stage string) { p.stage, p.progress = stage, o.Progress }

func (p *population) showProgress(work string, done int) {
	if p.progress != nil {
		p.progress(p.stage+", "+work, done, len(p.members))
	}
}

// member is one user of the population.
type member struct {
	user    int32
	history int   // number of actions up to the cut, or before the last positive
	endMS   int64 // the scores know the actions up to this time
	// items of the positives after the cut, oldest first, with repetitions; empty for users that
	// count only for coverage
	targets []int32
	times   []int64 // times of the targets
}

// newPopulation returns the users with enough actions. Some of them have targets.
func newPopulation(d *dataset.Dataset, minHistory int, protocol Protocol) *population {
	p := &population{data: d, meta: d.Meta(), items: d.Meta().Items}
	for u := range d.Users() {
		q, m := d.User(u), member{user: int32(u)}
		if p.mayHaveTargets(u) {
			m.takeTargets(&q, &p.meta, protocol, 0)
		} else {
			m.endMS = p.meta.CutMS
			m.history = q.Past(m.endMS + 1)
		}
		if m.history < minHistory {
			continue
		}
		if len(m.targets) > 0 {
			p.evaluated++
		}
		p.members = append(p.members, m)
	}
	p.readInterests()
	return p
}

// mayHaveTargets tells whether a user has actions that the training has not seen.
func (p *population) mayHaveTargets(user int) bool {
	if !p.meta.HasLeaveOneOut() {
		return p.data.Heldout(user)
	}
	q := p.data.User(user)
	return p.meta.CountBeforeTargets(&q) < len(q.Item)
}

// countTiedTargets counts the members who have another action at the time of their first target.
func (p *population) countTiedTargets() (n int) {
	for _, m := range p.members {
		if q := p.data.User(int(m.user)); len(m.times) > 0 && q.Past(m.times[0]+1)-q.Past(m.times[0]) > 1 {
			n++
		}
	}
	return n
}

// takeTargets sets the user's history and targets. back is 0 for the evaluation's targets, and
// larger for earlier ones.
func (m *member) takeTargets(q *dataset.Sequence, meta *dataset.Meta, protocol Protocol, back int) {
	if protocol == SecondLastItem {
		back++
	}
	if protocol != Window {
		m.takeLastItem(q, meta.Positive, back)
		return
	}
	window := *meta
	window.CutMS -= int64(back) * (meta.EvalEndMS() - meta.CutMS)
	m.endMS = window.CutMS
	m.history = q.Past(m.endMS + 1)
	_, end := window.EvalRange(q)
	m.targets, m.times = listPositives(q, window.Positive, m.history, end)
}

// takeLastItem makes the last positive the target, or an earlier one. The history has the actions
// before the target's time.
func (m *member) takeLastItem(q *dataset.Sequence, positive []bool, back int) {
	for i, item := range slices.Backward(q.Item) {
		if !positive[q.Action[i]] {
			continue
		}
		if back > 0 {
			back--
			continue
		}
		m.endMS = q.TimeMS[i] - 1
		m.history = q.Past(m.endMS + 1)
		m.targets, m.times = []int32{item}, []int64{q.TimeMS[i]}
		return
	}
}

// thinOut keeps at most most members, at regular distances.
func thinOut(all []member, most int) []member {
	if len(all) <= most {
		return all
	}
	some := make([]member, most)
	for i := range some {
		some[i] = all[i*len(all)/most]
	}
	return some
}

// limitMembers removes users that count only for coverage, evenly, until at most most members
// remain. All evaluated users stay.
func (p *population) limitMembers(most int) {
	others := len(p.members) - p.evaluated
	room := max(0, min(others, most-p.evaluated))
	seen := 0
	p.members = slices.DeleteFunc(p.members, func(m member) bool {
		if len(m.targets) > 0 {
			return false
		}
		seen++
		return seen*room/others == (seen-1)*room/others
	})
}

// listPositives returns the items and times of the positives among the actions from..end-1, oldest
// first.
func listPositives(q *dataset.Sequence, positive []bool, from, end int) (items []int32, times []int64) {
	for i := from; i < end; i++ {
		if positive[q.Action[i]] {
			items, times = append(items, q.Item[i]), append(times, q.TimeMS[i])
		}
	}
	return items, times
}

func (p *population) readInterests() {
	number := map[string]int32{}
	interest := make([]int32, p.items)
	for i := range interest {
		_, _, name := p.data.Item(i)
		interest[i] = -1
		if name == "" {
			continue
		}
		if _, ok := number[name]; !ok {
			number[name] = int32(len(number))
		}
		interest[i] = number[name]
	}
	if p.interests = len(number); p.interests > 0 {
		p.interest = interest
	}
}

// pastPositives returns the items and times of the positives in member k's history, oldest first.
func (p *population) pastPositives(k int) (items []int32, times []int64) {
	q := p.data.User(int(p.members[k].user))
	return listPositives(&q, p.meta.Positive, 0, p.members[k].history)
}

// readActions returns the actions of member k up to its endMS.
func (p *population) readActions(k int) *dataset.Sequence {
	q := p.data.User(int(p.members[k].user))
	n := q.Past(p.members[k].endMS + 1)
	return &dataset.Sequence{ID: q.ID, Item: q.Item[:n], TimeMS: q.TimeMS[:n], Action: q.Action[:n]}
}
