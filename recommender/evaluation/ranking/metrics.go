package ranking

import (
	"cmp"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/stats"
)

const (
	hitsAt     = 3
	leastChunk = 4 // impressions
)

// userHits has HIT@3 for each user with a usable chunk.
type userHits struct {
	user         []int32
	hits         []float64
	random, best float64 // means over users, of a random and of a perfect order
}

// hitsOf computes HIT@3 for a label.
func (p *Impressions) hitsOf(label int, scores []float32) userHits {
	var out userHits
	var randoms, bests []float64
	order := make([]int, len(p.User))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int {
		return cmp.Or(cmp.Compare(p.User[a], p.User[b]), cmp.Compare(p.Chunk[a], p.Chunk[b]), cmp.Compare(scores[b], scores[a]))
	})
	chunks := 0.0
	for lo := 0; lo < len(order); {
		hi := lo
		for hi < len(order) && p.User[order[hi]] == p.User[order[lo]] && p.Chunk[order[hi]] == p.Chunk[order[lo]] {
			hi++
		}
		chunk := order[lo:hi]
		lo = hi
		positive := 0
		for _, i := range chunk {
			positive += int(p.Labels[i] >> label & 1)
		}
		if len(chunk) < leastChunk || positive == 0 || positive == len(chunk) {
			continue
		}
		user := p.User[chunk[0]]
		if n := len(out.user); n == 0 || out.user[n-1] != user {
			out.user, out.hits = append(out.user, user), append(out.hits, 0)
			randoms, bests, chunks = append(randoms, 0), append(bests, 0), 0
		}
		chunks++
		at := len(out.user) - 1
		addMean := func(mean *float64, x float64) { *mean += (x - *mean) / chunks }
		addMean(&out.hits[at], p.expectedHits(label, chunk, scores))
		addMean(&randoms[at], float64(positive*hitsAt)/float64(len(chunk)))
		addMean(&bests[at], float64(min(positive, hitsAt)))
	}
	out.random, out.best = stats.Mean(randoms), stats.Mean(bests)
	return out
}

// expectedHits returns the expected number of impressions with the label among the first three of a
// sorted chunk, over all orders of equal scores.
func (p *Impressions) expectedHits(label int, chunk []int, scores []float32) (hits float64) {
	for lo := 0; lo < min(len(chunk), hitsAt); {
		hi, positive := lo, 0
		for hi < len(chunk) && scores[chunk[hi]] == scores[chunk[lo]] {
			positive += int(p.Labels[chunk[hi]] >> label & 1)
			hi++
		}
		hits += float64(positive) * min(1, float64(hitsAt-lo)/float64(hi-lo))
		lo = hi
	}
	return hits
}

// AUC returns the area under the curve of a label, or 0 if all impressions have the label, or none.
func (p *Impressions) AUC(s *Scores, label int) float64 {
	return p.newAUC(label, s.of(label, len(p.Meta.Labels))).unweighted()
}

// auc computes the area under the curve for draws of users. Its lists have the impressions by
// ascending score.
type auc struct {
	tied     []int // where the impressions with the same score begin
	positive []bool
	user     []int32
}

func (p *Impressions) newAUC(label int, scores []float32) *auc {
	order := make([]int, len(scores))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(x, y int) int { return cmp.Or(cmp.Compare(scores[x], scores[y]), cmp.Compare(x, y)) })
	a := &auc{tied: make([]int, len(order)), positive: make([]bool, len(order)), user: make([]int32, len(order))}
	for k, i := range order {
		a.positive[k], a.user[k], a.tied[k] = p.Labels[i]>>label&1 == 1, p.User[i], k
		if k > 0 && scores[i] == scores[order[k-1]] {
			a.tied[k] = a.tied[k-1]
		}
	}
	return a
}

// unweighted returns the AUC of all impressions, or 0 if all have the label, or none.
func (a *auc) unweighted() float64 {
	if area := a.weighted(nil); !math.IsNaN(area) {
		return area
	}
	return 0
}

// weighted returns the AUC if the impressions of a user count weight[user] times. nil weighs all
// users alike. The result is NaN if all counted impressions have the label, or none.
func (a *auc) weighted(weight []float64) float64 {
	of := func(k int) float64 {
		if weight == nil {
			return 1
		}
		return weight[a.user[k]]
	}
	var below, positives, pairs float64 // negatives with a smaller score
	for lo := 0; lo < len(a.tied); {
		hi, yes, no := lo, 0.0, 0.0
		for hi < len(a.tied) && a.tied[hi] == lo {
			if a.positive[hi] {
				yes += of(hi)
			} else {
				no += of(hi)
			}
			hi++
		}
		pairs += yes * (below + no/2)
		positives, below, lo = positives+yes, below+no, hi
	}
	if positives == 0 || below == 0 {
		return math.NaN()
	}
	return pairs / (positives * below)
}

// logLossOf returns the mean cross-entropy of a label's logits.
func (p *Impressions) logLossOf(label int, logits []float32) float64 {
	sum := 0.0
	for i, z := range logits {
		x := float64(z)
		sum += max(x, 0) - x*float64(p.Labels[i]>>label&1) + math.Log1p(math.Exp(-math.Abs(x)))
	}
	return sum / float64(len(logits))
}
