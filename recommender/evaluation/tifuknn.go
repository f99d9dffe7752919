package evaluation

import (
	"context"
	"fmt"
	"math"
	"slices"
)

// tifuKNN is TIFU-KNN (Hu et al., "Modeling Personalized Item Frequency Information for Next-basket
// Recommendation", SIGIR 2020). The vector u of a user has the frequency of each item in the user's
// baskets, where older baskets weigh less. The scores are
//
//	alpha u + (1 - alpha) mean(vectors of the k training users with the smallest |u - v|)
//
// A basket has the positives of one moment. In data without baskets, each positive is a basket.
type tifuKNN struct {
	tifuSetting
	p       *population
	tie     []float64
	vectors []sparseVector // of the training users, or of a regular sample of them
	squares []float64      // |v|^2 of each vector
	users   []sparseVector // by item: the element of each user whose vector has the item
}

// mostTIFUUsers limits the number of training users among which neighbours are searched. It limits
// the memory, and the time for a user. The paper's largest data set has 36,241 users. A sample need
// not lower the recall: on KuaiRand-Pure, half of the 20,170 users give .008, and all give .006.
const mostTIFUUsers = 20_000

// sampleStride returns n if TIFU-KNN takes each n-th training user.
func (t *training) sampleStride() int { return 1 + len(t.items)/mostTIFUUsers }

// noteSample tells the reader of a report if TIFU-KNN has not seen all training users.
func (t *training) noteSample() []string {
	users, stride := len(t.items), t.sampleStride()
	if stride == 1 {
		return nil
	}
	return []string{fmt.Sprintf("the baseline tifu_knn searches its neighbours in a sample of %d of the %d training users",
		(users+stride-1)/stride, users)}
}

// tifuSetting has the parameters of TIFU-KNN, named as in the paper.
type tifuSetting struct {
	k     int     // number of neighbours
	m     int     // number of groups of consecutive baskets
	rb    float64 // weight of a basket relative to the next basket of the group
	rg    float64 // weight of a group relative to the next group
	alpha float64 // weight of the user's own vector
}

// tifuSettings has the settings that "A Next Basket Recommendation Reality Check" (Li et al., 2021)
// used for Ta-Feng, Dunnhumby and Instacart. Each is tried with all tifuAlphas.
var (
	tifuSettings = []tifuSetting{
		{k: 300, m: 7, rb: .9, rg: .7},
		{k: 900, m: 3, rb: .9, rg: .6},
		{k: 900, m: 3, rb: .9, rg: .7},
	}
	tifuAlphas = []float64{1, .9, .7, .5, .3, .1}
)

// element is an element of a sparse vector.
type element struct {
	index int32
	value float32
}

// sparseVector has its elements in ascending order.
type sparseVector []element

// newTIFUKNN chooses the setting on the validation users. If there are too few, it uses the setting
// for Ta-Feng.
func newTIFUKNN(ctx context.Context, o *Options, p *population, t *training) (*tifuKNN, error) {
	best, highest := tifuSettings[0], -1.0
	best.alpha = .7
	if v := newValidation(o); v != nil {
		past := collectTraining(o.Data, v.endMS)
		for _, setting := range tifuSettings {
			x := fitTIFUKNN(setting, v.population, past) // with an alpha of 0
			all, newOnly, err := v.measureSettings(ctx, sparseScores{x.tie, x.newWriter}, len(tifuAlphas), func(w *workspace, k int) adjustScores {
				own := x.memberVector(k)
				return func(i int, scores []float64) { x.mixScores(w, scores, own, tifuAlphas[i]) }
			})
			if err != nil {
				return nil, err
			}
			sums := addVectors(all, newOnly)
			if i := findHighest(sums); sums[i] > highest {
				best, highest = setting, sums[i]
				best.alpha = tifuAlphas[i]
			}
		}
	}
	return fitTIFUKNN(best, p, t), nil
}

// fitTIFUKNN computes the vectors of the training users.
func fitTIFUKNN(s tifuSetting, p *population, t *training) *tifuKNN {
	x := &tifuKNN{tifuSetting: s, p: p, tie: scaleCounts(t.countSince(28), 1e-9), users: make([]sparseVector, p.items)}
	for u := 0; u < len(t.items); u += t.sampleStride() {
		vector, square := s.weighItems(t.items[u], t.times[u]), 0.0
		for _, e := range vector {
			square += float64(e.value) * float64(e.value)
			x.users[e.index] = append(x.users[e.index], element{int32(len(x.vectors)), e.value})
		}
		x.vectors, x.squares = append(x.vectors, vector), append(x.squares, square)
	}
	return x
}

// weighItems returns the vector of a user with these positives, oldest first.
func (s *tifuSetting) weighItems(items []int32, times []int64) sparseVector {
	// An item counts once in a basket. So the pairs of item and basket are sorted, and repeated
	// pairs are removed.
	pairs, basket := make([]uint64, len(items)), 0
	for i, item := range items {
		if i > 0 && times[i] != times[i-1] {
			basket++
		}
		pairs[i] = uint64(item)<<32 | uint64(basket)
	}
	weights := s.weighBaskets(basket + 1)
	slices.Sort(pairs)
	var vector sparseVector
	for _, pair := range slices.Compact(pairs) {
		item, weight := int32(pair>>32), float32(weights[uint32(pair)])
		if last := len(vector) - 1; last >= 0 && vector[last].index == item {
			vector[last].value += weight
		} else {
			vector = append(vector, element{item, weight})
		}
	}
	return vector
}

// weighBaskets returns the weights of n baskets, oldest first. The vector of a group is the mean of
// its decayed baskets, and the vector of the user is the mean of the decayed groups. This is the
// paper's formula. The authors' program decays a basket by its place in the whole history, which
// had a lower recall on the groceries, and a similar one on Online Retail.
func (s *tifuSetting) weighBaskets(n int) []float64 {
	weights, groups := make([]float64, n), min(s.m, n)
	for g := range groups {
		begin, end := g*n/groups, (g+1)*n/groups
		group := math.Pow(s.rg, float64(groups-1-g)) / float64(groups)
		for b := begin; b < end; b++ {
			weights[b] = group * math.Pow(s.rb, float64(end-1-b)) / float64(end-begin)
		}
	}
	return weights
}

func (x *tifuKNN) memberVector(k int) sparseVector { return x.weighItems(x.p.pastPositives(k)) }

// newWriter implements sparseScores.newWriter.
func (x *tifuKNN) newWriter() func(int, *sheet) {
	distances, order := make([]float64, len(x.vectors)), make([]int32, len(x.vectors))
	return func(k int, s *sheet) {
		own := x.memberVector(k)
		if x.alpha < 1 {
			x.addMean(s, x.findNearest(own, distances, order))
		}
		for item := range s.eachItem {
			s.scores[item] = (1-x.alpha)*s.scores[item] + x.tie[item]
		}
		for _, e := range own {
			*s.scoreOf(e.index, x.tie[e.index]) += x.alpha * float64(e.value)
		}
	}
}

// addMean adds the mean of the users' vectors.
func (x *tifuKNN) addMean(s *sheet, users []int32) {
	weight := 1 / float64(len(users))
	additions := 0
	for _, u := range users {
		additions += len(x.vectors[u])
	}
	if scores := s.scores; additions > len(scores) {
		s.fill()
		for _, u := range users {
			for _, e := range x.vectors[u] {
				scores[e.index] += weight * float64(e.value)
			}
		}
		return
	}
	for _, u := range users {
		for _, e := range x.vectors[u] {
			*s.scoreOf(e.index, 0) += weight * float64(e.value)
		}
	}
}

// mixScores mixes the neighbours' scores in a shortlist with the user's own vector.
func (x *tifuKNN) mixScores(w *workspace, scores []float64, own sparseVector, alpha float64) {
	for i := range scores {
		scores[i] = (1-alpha)*scores[i] + x.tie[w.itemAt(int32(i))]
	}
	for _, e := range own {
		scores[w.placeOf(e.index)] += alpha * float64(e.value)
	}
}

// findNearest returns the users with the nearest vectors, in no particular order. distances and
// order are memory for all users.
func (x *tifuKNN) findNearest(own sparseVector, distances []float64, order []int32) []int32 {
	// |u - v|^2 = |u|^2 + |v|^2 - 2 <u, v>, and |u|^2 is the same for all v.
	copy(distances, x.squares)
	for _, e := range own {
		twice := 2 * float64(e.value)
		for _, user := range x.users[e.index] {
			distances[user.index] -= twice * float64(user.value)
		}
	}
	for u := range order {
		order[u] = int32(u)
	}
	k := min(x.k, len(order))
	moveSmallest(order, distances, k)
	return order[:k]
}

// moveSmallest moves the k indices with the smallest values to the front (Hoare's quickselect).
func moveSmallest(indices []int32, values []float64, k int) {
	for lo, hi := 0, len(indices)-1; lo < hi; {
		pivot := values[indices[(lo+hi)/2]]
		i, j := lo, hi
		for i <= j {
			for values[indices[i]] < pivot {
				i++
			}
			for values[indices[j]] > pivot {
				j--
			}
			if i <= j {
				indices[i], indices[j] = indices[j], indices[i]
				i, j = i+1, j-1
			}
		}
		// The indices up to j have values up to the pivot, those from i on have at least the pivot.
		switch {
		case k <= j:
			hi = j
		case k > i:
			lo = i
		default:
			return
		}
	}
}
