package evaluation

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"gonum.org/v1/gonum/floats"
)

// scorer scores all items for some members of a population. It sets dst[j][i] to the score of item
// i for member first+j, for all i. Several goroutines call it at the same time. The scores of a
// member must not depend on the other members of the call.
type scorer func(first int, dst [][]float64)

// outcome holds the figures of one member in one ranking.
type outcome struct {
	recall    float64
	hit, ndcg float64 // of distinct targets
	targets   int     // 0 if the member has no targets, and so no recall
	top       [recallAt]int32
	tops      int
	entropy   float64 // NaN if no top item has an interest
}

// blockMembers is the number of members that are scored together, so that items are read from
// memory once for all of them.
const blockMembers = 8

// rankCatalogue ranks the catalogue for every member.
func rankCatalogue(ctx context.Context, p *population, s scorer, threads int) (*ranking, error) {
	r := newRanking(len(p.members))
	return r, scoreMembers(ctx, p, s, threads, func(w *workspace, k int, scores []float64) {
		r.measureMember(w, k, scores, scores)
	})
}

// measureMember ranks the items by their scores, and stores the outcomes of member k: all has the
// scores for all targets, newOnly those for new targets. Both may be one slice. The member's
// history is removed from newOnly.
func (r *ranking) measureMember(w *workspace, k int, all, newOnly []float64) {
	m := &w.p.members[k]
	r.all[k] = w.measureTargets(all, m.targets)
	r.newOnly[k] = w.measureTargets(newOnly, w.p.removeHistory(m, newOnly))
}

// scoreMembers scores all members, block by block and in parallel, and calls do with the scores of
// each, which are finite. do may write only data of its own member.
func scoreMembers(
	ctx context.Context, p *population, s scorer, threads int, do func(w *workspace, k int, scores []float64),
) error {
	g, ctx := errgroup.WithContext(ctx)
	var next atomic.Int64
	for range threads {
		g.Go(func() error {
			w := &workspace{p: p, count: make([]int32, p.interests)}
			memory := slices.Collect(slices.Chunk(make([]float64, blockMembers*p.items), p.items))
			for {
				first := int(next.Add(blockMembers)) - blockMembers
				if first >= len(p.members) {
					return nil
				}
				if err := ctx.Err(); err != nil {
					return err
				}
				block := memory[:min(blockMembers, len(p.members)-first)]
				s(first, block)
				for j, scores := range block {
					if err := p.checkFinite(&p.members[first+j], scores); err != nil {
						return err
					}
					do(w, first+j, scores)
				}
			}
		})
	}
	return g.Wait()
}

// workspace is the memory of one goroutine.
type workspace struct {
	p      *population
	copied []float64 // see copyScores
	top    []int32
	count  []int32 // number of top items by interest
}

// copyScores returns a copy that is valid until the next call.
func (w *workspace) copyScores(scores []float64) []float64 {
	w.copied = append(w.copied[:0], scores...)
	return w.copied
}

// checkFinite refuses scores that are not finite.
func (p *population) checkFinite(m *member, scores []float64) error {
	if isFinite(floats.Sum(scores)) {
		return nil // a sum with a term that is not finite is not finite
	}
	for i, x := range scores {
		if !isFinite(x) {
			return fmt.Errorf("user %s: score of item %d is %g; want a finite number",
				p.data.User(int(m.user)).ID, i, x)
		}
	}
	return nil
}

func isFinite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }

// removeHistory removes the items of the member's history from the ranking, and returns the targets
// that remain.
func (p *population) removeHistory(m *member, scores []float64) (targets []int32) {
	for _, i := range p.data.User(int(m.user)).Item[:m.history] {
		scores[i] = removed
	}
	return slices.DeleteFunc(slices.Clone(m.targets), func(t int32) bool { return scores[t] == removed })
}

func (w *workspace) measureTargets(scores []float64, targets []int32) outcome {
	w.top = topItems(w.top, scores, entropyAt)
	first := w.top[:min(recallAt, len(w.top))]
	o := outcome{targets: len(targets), entropy: w.interestEntropy()}
	o.tops = copy(o.top[:], first)
	if len(targets) > 0 {
		h := newHits(recallAt, scores, first)
		distinct := listDistinct(targets)
		o.recall, o.hit, o.ndcg = h.meanRecall(targets), h.hitRate(distinct), h.ndcg(distinct)
	}
	return o
}

// interestEntropy returns the entropy of the interests of the top items, in nats.
func (w *workspace) interestEntropy() float64 {
	clear(w.count)
	total := 0.0
	for _, i := range w.top {
		if w.p.interests > 0 && w.p.interest[i] >= 0 {
			w.count[w.p.interest[i]]++
			total++
		}
	}
	if total == 0 {
		return math.NaN()
	}
	sum := 0.0
	for _, c := range w.count {
		if c > 0 {
			sum -= float64(c) / total * math.Log(float64(c)/total)
		}
	}
	return sum
}
