package evaluation

import (
	"context"
	"fmt"
	"slices"
)

// Staleness says how old the embedding is with which a target is scored.
type Staleness string

// Once embeds a user at the cut, and uses this embedding for the whole window, as all other figures
// of the report do. Daily embeds again after each whole day since the cut, with the actions up to
// then, and serves the result at once: an embedding is up to one day old. (In a pipeline that needs
// a day to compute and upload, it would be up to two days old.) Realtime embeds again after every
// action: the embedding includes all actions strictly before the target.
const (
	Once     Staleness = "once"
	Daily    Staleness = "daily"
	Realtime Staleness = "realtime"
)

var allStaleness = []Staleness{Once, Daily, Realtime}

// ParseStaleness converts names and refuses unknown ones.
func ParseStaleness(names []string) (all []Staleness, err error) {
	for _, name := range names {
		if err := Staleness(name).check(); err != nil {
			return nil, err
		}
		all = append(all, Staleness(name))
	}
	return all, nil
}

func (s Staleness) check() error {
	if !slices.Contains(allStaleness, s) {
		return fmt.Errorf("staleness %q: want %s, %s or %s", s, Once, Daily, Realtime)
	}
	return nil
}

// knownUntil returns the time up to which an embedding includes the user's actions, for a target at
// the given time.
func (s Staleness) knownUntil(cut, target int64) int64 {
	switch s {
	case Realtime:
		return target - 1
	case Daily:
		// an action at the start of a day is not predicted from an embedding that includes it
		return cut + (target-1-cut)/dayMS*dayMS
	default:
		return cut
	}
}

// moment is a member with the targets that are scored with the same embedding.
type moment struct {
	member  int
	endMS   int64
	targets []int32
}

// listMoments returns the moments of all members, sorted by member and time. Targets share a moment
// if their embeddings include the same actions.
func (p *population) listMoments(s Staleness) []moment {
	var all []moment
	for k := range p.members {
		m := &p.members[k]
		q, known, from := p.data.User(int(m.user)), -1, 0
		for i, t := range m.times {
			end := s.knownUntil(p.meta.CutMS, t)
			if n := q.Past(end + 1); n != known {
				all = append(all, moment{member: k, endMS: end})
				known, from = n, i
			}
			all[len(all)-1].targets = m.targets[from : i+1]
		}
	}
	return all
}

// momentsAtATime is the number of embeddings in memory.
const momentsAtATime = 1024

// rankStale scores every target with the embedding at its time. The rankings differ from target to
// target, so there is no coverage.
func rankStale(ctx context.Context, p *population, e *embedder, s Staleness, threads int) (*ranking, error) {
	r := newRanking(len(p.members))
	for some := range slices.Chunk(p.listMoments(s), momentsAtATime) {
		// A moment keeps the history of its member, so new targets do not depend on staleness.
		moments := *p
		moments.members = make([]member, len(some))
		for i, m := range some {
			whole := &p.members[m.member]
			moments.members[i] = member{user: whole.user, history: whole.history, endMS: m.endMS, targets: m.targets}
		}
		ranked, err := e.rankMembers(ctx, &moments, threads, nil)
		if err != nil {
			return nil, fmt.Errorf("staleness %s: %w", s, err)
		}
		for i, m := range some {
			r.all[m.member].addMoment(ranked.all[i])
			r.newOnly[m.member].addMoment(ranked.newOnly[i])
		}
	}
	for k := range r.all {
		r.all[k].recall /= float64(max(1, r.all[k].targets))
		r.newOnly[k].recall /= float64(max(1, r.newOnly[k].targets))
	}
	return r, nil
}

// addMoment adds the targets of a moment. Until all are added, recall is a sum.
func (o *outcome) addMoment(moment outcome) {
	o.recall += moment.recall * float64(moment.targets)
	o.targets += moment.targets
}

// addStaleness adds the figures of each requested staleness, and the recalls of the users. once is
// the model's ranking at the cut.
func (r *Report) addStaleness(ctx context.Context, o *Options, p *population, e *embedder, once *ranking) error {
	r.Staleness = map[Staleness]StaleResult{}
	users := map[Staleness]UserRecalls{Once: {listRecalls(once.all), listRecalls(once.newOnly)}}
	for _, s := range o.Staleness {
		if _, done := users[s]; done {
			continue
		}
		p.beginStage(o, string(s))
		stale, err := rankStale(ctx, p, e, s, o.Threads)
		if err != nil {
			return err
		}
		r.Staleness[s] = StaleResult{summarizeRecall(stale.all), summarizeRecall(stale.newOnly), stale.compareTo(once)}
		users[s] = UserRecalls{listRecalls(stale.all), listRecalls(stale.newOnly)}
	}
	if o.PerUser {
		r.PerUser = users
	}
	return nil
}
