package server

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/ringleader-dev/ringleader/scoring"
)

// removed is the score of an item that must not be recommended.
var removed = math.Inf(-1)

// candidate is an item with its score.
type candidate struct {
	item  int32
	score float64
}

// selectItems returns the best items of a query, as many as the ranker sorts if there is one. found
// has the scores of the search for all items.
func (w *worker) selectItems(q *query, user, found []float32) (best []Recommendation) {
	count := q.count
	if w.ranker != nil {
		count = max(count, candidatesToRank)
		if q.candidates {
			count = max(count, len(q.allowed))
		}
	}
	w.fillTerms(q)
	candidates := selectCandidates(found, w.terms, count)
	for k := range candidates {
		c := &candidates[k]
		c.score = float64(scoring.DotProduct(user, w.retriever.embeddingOf(c.item))) + w.terms[c.item]
	}
	// Equal items keep the order of the catalogue.
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(b.score, a.score) })
	for _, c := range candidates[:min(len(candidates), count)] {
		best = append(best, Recommendation{index: c.item, Score: c.score})
	}
	return best
}

// describeFound returns the response with the items of a query.
func (w *worker) describeFound(q *query, items []Recommendation) *Response {
	r := &Response{Items: append([]Recommendation{}, items...), Actions: len(q.history.Item), Unknown: q.unknown}
	r.AsOfMS, r.Data = w.asOfMS, w.meta.Name
	if w.retriever != nil {
		r.Popular = len(q.history.Item) == 0
		r.Step, r.State = w.retriever.Step, w.retriever.State.String()
	}
	if w.ranker != nil {
		r.RankerStep, r.RankerState = w.ranker.Step, w.ranker.State.String()
	}
	for k := range r.Items {
		item := &r.Items[k]
		item.Item = w.itemID(item.index)
		if q.explain {
			item.Text, item.Because = w.itemText(item.index), w.findNearest(q, item.index)
			item.Had = countItem(q.history.Item, item.index)
		}
	}
	return r
}

// fillTerms writes the terms of package scoring for each item, or removed if the item must not be
// recommended.
func (w *worker) fillTerms(q *query) {
	terms, h := w.terms, &q.history
	clear(terms)
	if q.allowed != nil {
		for i := range terms {
			terms[i] = removed
		}
		for _, i := range q.allowed {
			terms[i] = 0
		}
	}
	for _, i := range q.hidden {
		terms[i] = removed
	}
	if len(h.Item) == 0 { // the embedding of such a user is 0
		for i, x := range w.popular {
			terms[i] += x
		}
	} else if weights := w.retriever.Terms; weights != nil {
		if q.newOnly {
			weights = weights.ForNewItems()
		}
		w.scoring.Predict(h, w.timeOf(h)).AddTerms(terms, weights)
	}
}

// selectCandidates returns all items that may be among the best ones after the errors of the search
// are removed, in the order of the catalogue.
func selectCandidates(found []float32, terms []float64, count int) []candidate {
	var candidates []candidate
	best := make([]float64, 0, count) // highest scores so far, descending
	limit := removed
	for i, x := range found {
		s := float64(x) + terms[i]
		if s <= limit {
			continue
		}
		candidates = append(candidates, candidate{int32(i), s})
		if len(best) == count {
			if s <= best[count-1] {
				continue
			}
			best = best[:count-1]
		}
		at := sort.Search(len(best), func(k int) bool { return best[k] < s })
		if best = slices.Insert(best, at, s); len(best) == count {
			limit = best[count-1] - 2*searchError
		}
	}
	return slices.DeleteFunc(candidates, func(c candidate) bool { return c.score <= limit })
}

func countItem(items []int32, item int32) (n int) {
	for _, i := range items {
		if i == item {
			n++
		}
	}
	return n
}

// mostReasons is the number of past items that explain a recommendation.
const mostReasons = 3

// findNearest returns the other items of the user's newest actions that are nearest to an item, by
// the cosine of their embeddings. It returns none without a retriever.
func (w *worker) findNearest(q *query, item int32) []Reason {
	r := w.retriever
	if r == nil {
		return nil
	}
	newest := q.history.Item[max(0, len(q.history.Item)-r.Job.Model.Window):]
	times := map[int32]int{}
	var reasons []Reason
	for _, i := range newest {
		if times[i]++; times[i] == 1 && i != item {
			cosine := scoring.DotProduct(r.embeddingOf(item), r.embeddingOf(i))
			reasons = append(reasons, Reason{index: i, Similarity: float64(cosine)})
		}
	}
	slices.SortStableFunc(reasons, func(a, b Reason) int { return cmp.Compare(b.Similarity, a.Similarity) })
	reasons = reasons[:min(len(reasons), mostReasons)]
	for k := range reasons {
		past := &reasons[k]
		past.Item, past.Text, past.Times = w.itemID(past.index), w.itemText(past.index), times[past.index]
	}
	return reasons
}
