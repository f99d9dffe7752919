package ranking

import (
	"cmp"
	"math"
	"slices"
)

// AUC returns the area under the curve of a label, or 0 if all impressions have the label, or none.
func (p *Impressions) AUC(s *Scores, label int) float64 {
	known := p.selectKnown(label)
	return known.newAUC(label, known.pickScores(s, label)).unweighted()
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

// crossEntropy returns the loss of a logit, given whether the impression has the label.
func crossEntropy(logit float32, label int32) float64 {
	x := float64(logit)
	return max(x, 0) - x*float64(label) + math.Log1p(math.Exp(-math.Abs(x)))
}

// measureProbabilities returns the mean cross-entropy of a label's logits, and the mean of their
// probabilities.
func (p *Impressions) measureProbabilities(label int, logits []float32) (loss, rate float64) {
	for i, z := range logits {
		loss += crossEntropy(z, p.Labels[i]>>label&1)
		rate += 1 / (1 + math.Exp(-float64(z)))
	}
	return loss / float64(len(logits)), rate / float64(len(logits))
}

// measureEntropy returns the log loss of the best constant for a label with a rate.
func measureEntropy(rate float64) float64 {
	if rate == 0 || rate == 1 {
		return 0
	}
	return -rate*math.Log(rate) - (1-rate)*math.Log1p(-rate)
}
