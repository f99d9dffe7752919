package evaluation

import (
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader/recommender/scoring"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

// shortlists is the source of the towers' scores. A member's shortlist gives the same figures as
// the whole catalogue would.
type shortlists struct {
	search *scoring.Search
	users  []float32 // embeddings of the members
	dim    int
	count  int                 // of the places that matter
	trend  float64             // the lowest weight
	kept   []scoring.Shortlist // by member; see keepLists
	// With a learned score, the lists have whole scores: for all items, or for new ones.
	learned *scoring.Learned
	newOnly bool
}

// searchFor embeds the members. The result is valid until the next call. c and only are those of
// scoring.SearchOptions; only must be the same in all calls.
func (e *embedder) searchFor(ctx context.Context, p *population, c *scoring.Catalogue, only func(int32) bool, count int) (*shortlists, error) {
	var err error
	if e.embedded != p {
		e.embedded = p
		e.users, err = e.embedPopulation(ctx, p)
	}
	if err == nil && (e.search == nil || e.searched != c || !slices.Equal(e.retired, p.retired)) {
		e.closeSearch()
		e.searched = c
		e.retired = p.retired
		only = p.withoutRetired(only)
		e.search, err = e.openSearch(ctx, scoring.SearchOptions{Device: e.dev, Embeddings: e.items, Dim: e.Dim, Catalogue: c, Only: only, Learned: e.learned})
	}
	return &shortlists{search: e.search, users: e.users, dim: e.Dim, count: count, learned: e.learned}, err
}

// openSearch uses the CPU if there is no device, or if it has no room beside a training. The
// figures are the same on both.
func (e *embedder) openSearch(ctx context.Context, o scoring.SearchOptions) (*scoring.Search, error) {
	if o.Device != nil {
		if s, err := scoring.NewSearch(ctx, o); err == nil {
			if trial, err := s.NewSearcher(); err == nil && trial.Close() == nil {
				return s, nil
			}
			s.Close()
		}
	}
	if e.host == nil {
		host, err := cpu.Open(cpu.Options{})
		if err != nil {
			return nil, err
		}
		e.host = host
	}
	o.Device = e.host
	return scoring.NewSearch(ctx, o)
}

func (e *embedder) closeSearch() {
	if e.search != nil {
		e.search.Close()
		e.search = nil
	}
}

func (s *shortlists) open(p *population) (blockScorer, error) {
	searcher, err := s.search.NewSearcher()
	if err != nil {
		return blockScorer{}, err
	}
	score := func(first, n int) ([]scoring.Shortlist, error) {
		if s.kept != nil {
			return s.kept[first:][:n], nil
		}
		queries := make([]scoring.Query, n)
		for j := range queries {
			k := first + j
			own := slices.Concat(p.readActions(k).Item, p.members[k].targets)
			queries[j] = scoring.Query{User: s.users[k*s.dim:][:s.dim], Count: s.count, Own: own, Trend: s.trend}
			if q := &queries[j]; s.learned != nil {
				q.Profile = p.profileOf(k, s.learned, s.newOnly)
				q.User = q.Profile.Widen(q.User)
			}
		}
		return searcher.Find(queries)
	}
	return blockScorer{scoring.MaxQueries, score, searcher.Close}, nil
}

// mostKept bounds the places of kept shortlists. Only many equal items make them that long.
const mostKept = 16 << 20

// keepLists searches once for several passes, which must not change the scores.
func (s *shortlists) keepLists(ctx context.Context, p *population, threads int) error {
	kept := make([]scoring.Shortlist, len(p.members))
	err := scoreMembers(ctx, p, s, threads, func(w *workspace, k int, scores []float64) {
		if len(scores) <= mostKept/len(kept) {
			kept[k] = scoring.Shortlist{Items: slices.Clone(w.list.Items), Products: slices.Clone(scores), Twins: w.list.Twins}
		}
	})
	if !slices.ContainsFunc(kept, func(l scoring.Shortlist) bool { return l.Items == nil }) {
		s.kept = kept
	}
	return err
}
