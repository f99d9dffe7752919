package evaluation

import "math"

// removed is the score of an item that was removed from the ranking.
var removed = math.Inf(-1)

// topItems returns the k items with the highest scores, best first, and equal items by number. It
// leaves out removed items and reuses the memory of to.
func topItems(to []int32, scores []float64, k int) []int32 {
	to = to[:0]
	last := removed // the k-th highest score so far
	for i := 0; ; i++ {
		i += countUpTo(scores[i:], last)
		if i == len(scores) {
			return to
		}
		s := scores[i]
		if len(to) < k {
			to = append(to, 0)
		}
		j := len(to) - 1
		for ; j > 0 && s > scores[to[j-1]]; j-- {
			to[j] = to[j-1]
		}
		to[j] = int32(i)
		if len(to) == k {
			last = scores[to[k-1]]
		}
	}
}

// countUpTo returns how many of the first scores are at most a limit.
func countUpTo(scores []float64, limit float64) int {
	s := scores
	for len(s) > 4 && s[0] <= limit && s[1] <= limit && s[2] <= limit && s[3] <= limit {
		s = s[4:]
	}
	for len(s) > 0 && s[0] <= limit {
		s = s[1:]
	}
	return len(scores) - len(s)
}

// hits computes, for one user, the probability that an item is among the k best.
type hits struct {
	k      int
	scores []float64
	twins  []int32 // see scoring.Shortlist; may be nil
	top    []int32 // the k best
	last   float64 // score of the k-th
	better int     // number of items with a higher score than last
	equal  int     // number of items with the score last; 0 until a target needs it
}

// newHits prepares the ranking of one user. top holds the k best items, or all if there are fewer.
func newHits(k int, scores []float64, top []int32) hits {
	h := hits{k: k, scores: scores, top: top, last: removed}
	if len(top) < k {
		return h
	}
	h.last = scores[top[k-1]]
	for scores[top[h.better]] > h.last {
		h.better++
	}
	return h
}

// hitProbability returns the probability that an item of the ranking is among the k best, if the
// equal items, including the item itself, follow the better ones in random order.
func (h *hits) hitProbability(item int32) float64 {
	better, equal := h.findPlace(item)
	if equal == 0 {
		return 0
	}
	return min(1, max(0, float64(h.k-better)/float64(equal)))
}

// findPlace returns how many items are better than an item of the ranking, and how many are equal,
// including the item itself. Below the k-th item, both are 0.
func (h *hits) findPlace(item int32) (better, equal int) {
	s := h.scores[item]
	switch {
	case s < h.last:
		return 0, 0
	case s == h.last && s != removed:
		if h.equal == 0 {
			h.equal = h.countEqual(s)
		}
		return h.better, h.equal
	}
	// All items as good as an item above the k-th are among the k best.
	for _, i := range h.top {
		switch t := h.scores[i]; {
		case t > s:
			better++
		case t == s:
			equal++
		}
	}
	return better, equal
}

func (h *hits) countEqual(score float64) (n int) {
	for i, s := range h.scores {
		if s == score {
			if n++; h.twins != nil {
				n += int(h.twins[i])
			}
		}
	}
	return n
}

// meanRecall returns the mean probability over the targets; there must be at least one.
func (h *hits) meanRecall(targets []int32) float64 {
	sum := 0.0
	for _, t := range targets {
		sum += h.hitProbability(t)
	}
	return sum / float64(len(targets))
}

// hitRate returns the probability that at least one of the targets, distinct items of the ranking,
// is among the k best.
func (h *hits) hitRate(targets []int32) float64 {
	tied := 0
	for _, t := range targets {
		switch better, equal := h.findPlace(t); {
		case equal == 0:
		case better+equal <= h.k:
			return 1
		default:
			tied++
		}
	}
	if tied == 0 {
		return 0
	}
	// The remaining targets have the score of the k-th item. The places from h.better on are drawn
	// without replacement from h.equal items.
	missed := 1.0
	for i := range h.k - h.better {
		missed *= float64(max(0, h.equal-tied-i)) / float64(h.equal-i)
	}
	return 1 - missed
}

// ndcg returns the expected discounted gain of the targets, distinct items of the ranking, divided
// by that of a ranking that begins with them.
func (h *hits) ndcg(targets []int32) float64 {
	gain, best := 0.0, 0.0
	for n, t := range targets {
		better, equal := h.findPlace(t)
		sum := 0.0
		for place := better; place < min(better+equal, h.k); place++ {
			sum += placeDiscount(place)
		}
		if equal > 0 {
			gain += sum / float64(equal)
		}
		if n < h.k {
			best += placeDiscount(n)
		}
	}
	return gain / best
}

// placeDiscount returns the discount of a place; the first place is 0.
func placeDiscount(place int) float64 { return 1 / math.Log2(float64(place+2)) }
