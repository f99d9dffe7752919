package scoring

import (
	"math"
	"slices"
	"sort"
)

const (
	// defaultUntouchedWeight is for too few held-out users. It is the weight with which the towers
	// begin their training, where they have no counts beside them either.
	defaultUntouchedWeight = 10
	maxUntouchedGain       = 16
	toleratedExcess        = 1   // in lists of all items; see measureExcess
	levelUsers             = 200 // on whom the level is measured
	levelItems             = 512 // untouched ones
)

// weighUntouched sets the gain and the level of untouched items, if the data set has any. users
// were embedded at the cut as vectors. It uses up the trials.
func (w *weighing) weighUntouched(weights TowerWeights, users []int32, vectors []float32) error {
	if w.network.Types == nil || !slices.Contains(w.firstMS, never) {
		return nil
	}

	gain := w.weighBesidePopularity(weights.NewOnly) / max(weights.All, weights.NewOnly, negligible)
	weights.Mix.UntouchedGain = roundWeight(min(max(gain, 1), maxUntouchedGain))

	w.counts.advance(w.endMS)
	w.sumChances()
	counted, err := describeItems(w.data, w.network, w.counts, w.data.Meta().CutMS)
	if err != nil {
		return err
	}
	l := counted.WithTowers(weights)

	// Both kinds of list share the level. It suits lists of new items, as far as the others allow.
	users = users[:min(len(users), levelUsers)]
	excess := max(w.measureExcess(l, users, vectors, true), w.measureExcess(l, users, vectors, false)-toleratedExcess)
	if isFinite(excess) {
		weights.Mix.UntouchedLevel = roundWeight(-excess)
	}
	return nil
}

// weighBesidePopularity returns the towers' weight for the case that the counts know nothing about
// the user. The search begins at their usual weight.
func (w *weighing) weighBesidePopularity(usual float64) float64 {
	all := w.trials[newItems]
	if all.countUsers() < fewestUsers {
		return defaultUntouchedWeight
	}
	for i, t := range all {
		for j, c := range t.candidates {
			t.parts[j][countsPart] = w.popularity[i][c.item]
		}
	}
	start := all.measureLoss(blend{countsPart: 1, personalPart: usual})
	return all.minimize(start, personalPart, commonPart, surprisePart).at[personalPart]
}

// measureExcess returns the logarithm of the factor by which the whole score makes untouched items
// more probable than their chances say. It is not finite if the users have had all other items.
func (w *weighing) measureExcess(l *Learned, users []int32, vectors []float32, newOnly bool) float64 {
	dim := w.towers.Dim
	widen := func(items []int32) (wide [][]float32) {
		for _, item := range items {
			wide = append(wide, l.appendWide(nil, int(item), w.towers.Items[int(item)*dim:][:dim]))
		}
		return wide
	}
	pool := w.newGroupBuilder(w.random)
	pool.drawPool(widePoolSize)
	wideKnown := widen(pool.itemIDs)
	untouched := drawByChance(l.chances, levelItems)
	wideUntouched := widen(untouched)

	var excesses []float64
	for k, user := range users {
		q := w.data.User(int(user))
		q = q.Slice(0, q.Past(w.endMS+1))
		p := l.Profile(&q, newOnly)
		query := p.Widen(vectors[k*dim:][:dim])

		var scores []float64
		for row, item := range pool.itemIDs {
			if _, had := slices.BinarySearch(p.own, item); !had {
				score := float64(DotProduct(query, wideKnown[row])) + p.Bonus(item)
				scores = append(scores, score+math.Log(float64(pool.weights[row])))
			}
		}
		if len(scores) == 0 {
			continue
		}
		logTotal := logSumExp(scores)

		scores = scores[:0]
		for row, item := range untouched {
			scores = append(scores, float64(DotProduct(query, wideUntouched[row]))-math.Log(float64(l.chances[item])))
		}
		excesses = append(excesses, logSumExp(scores)-math.Log(levelItems)-logTotal)
	}
	if len(excesses) == 0 {
		return math.NaN()
	}

	// Limit the highest twentieth, or a user who has had nearly every item would decide the mean.
	slices.Sort(excesses)
	limit := excesses[len(excesses)*19/20]
	for i := range excesses {
		excesses[i] = min(excesses[i], limit)
	}
	return logSumExp(excesses) - math.Log(float64(len(excesses)))
}

// drawByChance returns a systematic sample, in which an item appears in proportion to its chance.
func drawByChance(chances []float32, size int) []int32 {
	sums := make([]float64, len(chances))
	total := 0.0
	for item, chance := range chances {
		total += float64(chance)
		sums[item] = total
	}
	items := make([]int32, size)
	for i := range items {
		items[i] = int32(sort.SearchFloat64s(sums, total*(float64(i)+.5)/float64(size)))
	}
	return items
}
