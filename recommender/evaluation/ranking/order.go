package ranking

import (
	"cmp"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/stats"
)

// hitsAt is the k of HIT@3.
const hitsAt = 3

// userMeans has the mean of a figure over the chunks of each user who has one.
type userMeans struct {
	means  []float64
	user   int32   // of the last mean
	chunks float64 // of that user
}

func (m *userMeans) add(user int32, x float64) {
	if len(m.means) == 0 || m.user != user {
		m.means = append(m.means, 0)
		m.user, m.chunks = user, 0
	}
	m.chunks++
	last := &m.means[len(m.means)-1]
	*last += (x - *last) / m.chunks
}

func (m *userMeans) average() float64 { return stats.Mean(m.means) }

// order has the figures of the order within chunks, for one label.
type order struct {
	auc, ndcg, hitsAt3, hitsAtK userMeans
	chunks                      int // that have impressions with the label and others
}

// tie is a run of equal scores in a sorted chunk.
type tie struct{ first, size, positives int }

// measureOrder sorts each chunk by the scores of a label.
func (p *Impressions) measureOrder(label int, scores []float32) (out order) {
	sorted := make([]int, len(p.User))
	for i := range sorted {
		sorted[i] = i
	}
	slices.SortFunc(sorted, func(a, b int) int {
		return cmp.Or(cmp.Compare(p.User[a], p.User[b]), cmp.Compare(p.Chunk[a], p.Chunk[b]), cmp.Compare(scores[b], scores[a]))
	})
	var ties []tie
	for len(sorted) > 0 {
		user, chunk := p.User[sorted[0]], p.Chunk[sorted[0]]
		size, positives := 0, 0
		for ties = ties[:0]; size < len(sorted) && p.User[sorted[size]] == user && p.Chunk[sorted[size]] == chunk; size++ {
			if size == 0 || scores[sorted[size]] != scores[sorted[size-1]] {
				ties = append(ties, tie{first: size})
			}
			has := int(p.Labels[sorted[size]] >> label & 1)
			ties[len(ties)-1].size++
			ties[len(ties)-1].positives += has
			positives += has
		}
		if sorted = sorted[size:]; positives > 0 && positives < size {
			out.addChunk(user, ties, size, positives, p.chooseK())
		}
	}
	return out
}

func (p *Impressions) chooseK() int { return cmp.Or(p.K, hitsAt) }

func (o *order) addChunk(user int32, ties []tie, size, positives, k int) {
	o.chunks++
	var pairs, gain, bestGain float64
	negativesBelow := size - positives
	for _, t := range ties {
		negatives := t.size - t.positives
		negativesBelow -= negatives
		pairs += float64(t.positives) * (float64(negativesBelow) + float64(negatives)/2)
		for place := t.first; place < t.first+t.size && t.positives > 0; place++ {
			gain += float64(t.positives) / float64(t.size) * discount(place)
		}
	}
	for place := range positives {
		bestGain += discount(place)
	}
	o.auc.add(user, pairs/float64(positives*(size-positives)))
	o.ndcg.add(user, gain/bestGain)
	if size > hitsAt {
		o.hitsAt3.add(user, countHits(ties, hitsAt))
	}
	if size > k {
		o.hitsAtK.add(user, countHits(ties, k))
	}
}

func discount(place int) float64 { return 1 / math.Log2(float64(place+2)) }

// countHits returns the expected number of impressions with the label among the first k, over all
// orders of equal scores.
func countHits(ties []tie, k int) (hits float64) {
	for _, t := range ties {
		if t.first < k {
			hits += float64(t.positives) * min(1, float64(k-t.first)/float64(t.size))
		}
	}
	return hits
}

// measureLimits returns the figures of a random and of a perfect order.
func (p *Impressions) measureLimits(label int) (random, best order) {
	scores := make([]float32, len(p.Labels))
	random = p.measureOrder(label, scores)
	for i, bits := range p.Labels {
		scores[i] = float32(bits >> label & 1)
	}
	return random, p.measureOrder(label, scores)
}
