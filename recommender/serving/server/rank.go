package server

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// removed is the score of an item that must not be recommended.
var removed = math.Inf(-1)

// countFound returns how many items a query needs: as many as the ranker sorts if there is one.
func (w *worker) countFound(q *query) int {
	switch {
	case q.ranker == nil && q.tally.grouping != nil:
		return spareForLimit * q.count
	case q.ranker == nil:
		return q.count
	case q.candidates:
		return max(q.count, candidatesToRank, len(q.allowed))
	}
	return max(q.count, candidatesToRank)
}

// selectItems returns the best items of a shortlist. Equal items keep the order of the catalogue.
func (w *worker) selectItems(q *query, list scoring.Shortlist) (best []Recommendation) {
	type scored struct {
		item  int32
		score float64
	}
	var top []scored
	count, last := w.countFound(q), removed
	for place, terms := range w.computeTerms(q, list.Items) {
		score := list.Products[place] + terms
		if score <= last || q.blocked.Has(list.Items[place]) {
			continue
		}
		at := sort.Search(len(top), func(k int) bool { return top[k].score < score })
		if top = slices.Insert(top, at, scored{list.Items[place], score}); len(top) >= count && count > 0 {
			top, last = top[:count], top[count-1].score
		}
	}
	for _, x := range top {
		best = append(best, Recommendation{index: x.item, Score: x.score})
	}
	return best
}

// describeFound returns the response with the items of a query.
func (w *worker) describeFound(q *query) *Response {
	r := &Response{Items: q.found, Actions: len(q.past.Item), Unknown: q.unknown}
	if r.Items == nil {
		r.Items = []Recommendation{}
	}
	r.DefaultFeatures, r.IgnoredFeatures = q.defaults, q.ignored
	r.DroppedPins, r.Request = q.droppedPins, q.id
	if w.experiment != nil {
		r.Experiment, r.Arm = w.experiment.Name, w.nameArm(q.arm)
	}
	r.AsOfMS, r.Data = w.asOfMS, w.meta.Name
	r.RecentActionsMissing = q.lacksRecent
	if w.retriever != nil {
		r.Popular = len(q.history.Item) == 0
		r.Step, r.State = w.retriever.Step, w.retriever.State.String()
	}
	if q.ranker != nil {
		r.RankerStep, r.RankerState = q.ranker.Step, q.ranker.State.String()
	}
	for k := range r.Items {
		item := &r.Items[k]
		item.Item = w.nameItem(q, item.index)
		item.PlacedBy = q.reserved[item.index].By
		if q.explain && !isStranger(item.index) {
			item.Text, item.Because = w.itemText(item.index), w.findNearest(q, item.index)
			item.Had = countItem(q.past.Item, item.index)
		}
	}
	return r
}

// weightsOf returns the weights of a query's terms, which are 0 if the towers score alone.
func (w *worker) weightsOf(q *query) *scoring.Terms {
	weights := cmp.Or(w.retriever.Terms, &scoring.Terms{})
	if q.newOnly {
		return weights.ForNewItems()
	}
	return weights
}

// computeTerms returns the terms of package scoring for ascending items, or removed for those that
// must not be recommended.
func (w *worker) computeTerms(q *query, items []int32) []float64 {
	terms, h := make([]float64, len(items)), &q.history
	for _, item := range q.hidden {
		if place, found := slices.BinarySearch(items, item); found {
			terms[place] = removed
		}
	}
	if len(h.Item) == 0 {
		for place, item := range items {
			terms[place] += w.retriever.popularity.scores[item]
		}
	} else if known := w.retriever.known; known != nil {
		known.PredictAmong(items, h, max(w.presentMS, h.TimeMS[len(h.TimeMS)-1])).AddTerms(terms, w.weightsOf(q))
	}
	return terms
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
	if r == nil || int(item) >= w.meta.Items {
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
