package scoring

import (
	"cmp"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/rowsum"
)

const (
	mostRelations = 1200
	relationGain  = 20 // brings typical sums to where asinh bends
)

// relations tell the learned score which of the currently popular items go together.
type relations struct {
	items []int32 // ascending
	// weights is items x 2 x items: from each item, the weights of Related and then the cosines.
	weights []float32
	row     []int32 // by item of the catalogue, or -1
}

// fitRelations relates the items with the highest count at one of the scales. It reads held-out
// users too: otherwise the network would learn to rely on rows that only training users have.
func fitRelations(d *dataset.Dataset, c *itemCounts, scale int) (_ *relations, err error) {
	var items []int32
	for item := range c.sums {
		if c.sums[item][scale] > 0 {
			items = append(items, int32(item))
		}
	}
	slices.SortFunc(items, func(a, b int32) int {
		return cmp.Or(cmp.Compare(c.sums[b][scale], c.sums[a][scale]), cmp.Compare(a, b))
	})
	n := min(len(items), mostRelations)
	r := &relations{items: slices.Sorted(slices.Values(items[:n])), weights: make([]float32, 2*n*n)}
	if r.row, err = findRows(r.items, n*n, len(c.sums)); err != nil || n == 0 {
		return r, err
	}
	ease := &Related{Items: r.items, row: r.row}
	gram := ease.countPairs(usersFrom(d, 0, 1), c.positive, c.atMS)
	lengths := make([]float64, n)
	for h := range n {
		lengths[h] = math.Sqrt(max(1, gram.At(h, h)-relatedPenalty))
		for j := range h {
			cosine := float32(gram.At(j, h) / (lengths[h] * lengths[j]))
			r.weights[(2*h+1)*n+j], r.weights[(2*j+1)*n+h] = cosine, cosine
		}
	}
	err = ease.solve(gram)
	for i, w := range ease.Weights {
		if math.Abs(w) > negligible {
			r.weights[i/n*2*n+i%n] = float32(w)
		}
	}
	return r, err
}

// affinity holds how much a user's items speak for each of the related items.
type affinity struct {
	row      []int32
	features []float32 // 2 x related items
}

func (r *relations) relate(u *userCounts) *affinity {
	n := 2 * len(r.items)
	a := &affinity{row: r.row, features: make([]float32, n)}
	total := 1e-6 // weight of the history
	sum := rowsum.Adder[float32]{Sum: a.features}
	for k, item := range u.items {
		if u.own[k][scales-1] == 0 {
			continue
		}
		x := exp2(-u.own[k][ownLastAge] / (24 * HalfLifeDays))
		if total += x; r.row[item] >= 0 {
			sum.Add(float32(x), r.weights[int(r.row[item])*n:])
		}
	}
	sum.Flush()
	appendAsinhs(a.features[:0], a.features[:n/2], relationGain, 1)
	appendAsinhs(a.features[:n/2], a.features[n/2:], relationGain, total)
	return a
}

func (a *affinity) featuresOf(item int32) (features [2]float32) {
	if row := int(a.row[item]); row >= 0 {
		features = [2]float32{a.features[row], a.features[len(a.features)/2+row]}
	}
	return features
}
