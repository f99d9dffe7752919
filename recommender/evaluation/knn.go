package evaluation

import (
	"math"
	"slices"
)

// knn is item-to-item collaborative filtering. x is the matrix of the training users' positive
// items, n the number of users of an item, and C = x'x counts the users that two items share. The
// score of item j is the sum of C[h,j] / sqrt(n[h] n[j]) over the distinct positive items h of the
// user's history, h != j.
//
// knn never computes C, which would be nearly dense for 17,000 items. The sum over h is x'(x w)
// with w[h] = 1 / sqrt(n[h]): two passes over lists that are as long as the training data.
type knn struct {
	p       *population
	tie     []float64
	ofUser  [][]int32 // distinct items of each training user
	ofItem  [][]int32 // users of each item, ascending
	inverse []float64 // 1/sqrt(n); 0 for items without users
}

func newKNN(p *population, t *training, tie []float64) *knn {
	k := &knn{p: p, tie: tie, ofItem: make([][]int32, p.items), inverse: make([]float64, p.items)}
	for u, items := range t.items {
		k.ofUser = append(k.ofUser, slices.Clone(listDistinct(items))) // frees the room of repeats
		for _, i := range k.ofUser[u] {
			k.ofItem[i] = append(k.ofItem[i], int32(u))
		}
	}
	for i, users := range k.ofItem {
		if len(users) > 0 {
			k.inverse[i] = 1 / math.Sqrt(float64(len(users)))
		}
	}
	return k
}

// listDistinct lists each of the items once, ascending.
func listDistinct(items []int32) []int32 { return slices.Compact(slices.Sorted(slices.Values(items))) }

// newWriter implements sparseScores.newWriter.
func (k *knn) newWriter() func(int, *sheet) {
	weight := make([]float64, len(k.ofUser)) // x w, by training user
	return func(member int, s *sheet) {
		items, _ := k.p.pastPositives(member)
		k.scoreHistory(listDistinct(items), weight, s)
	}
}

func (k *knn) scoreHistory(items []int32, weight []float64, s *sheet) {
	clear(weight)
	for _, h := range items {
		for _, v := range k.ofItem[h] {
			weight[v] += k.inverse[h]
		}
	}
	k.addUsers(s, weight)
	dst := s.scores
	for i := range s.eachItem {
		dst[i] *= k.inverse[i]
	}
	for _, h := range items {
		if k.inverse[h] > 0 {
			dst[h]-- // subtracts C[h,h] / n[h], as h != j
		}
	}
	for i := range s.eachItem {
		if math.Abs(dst[i]) < 1e-9 {
			dst[i] = 0 // rounding error of an item that shares users only with itself
		}
		dst[i] += k.tie[i]
	}
}

// addUsers adds the weight of each training user to the user's items.
func (k *knn) addUsers(s *sheet, weight []float64) {
	additions := 0
	for v := 0; v < len(weight) && additions <= len(s.scores); v++ {
		if weight[v] != 0 {
			additions += len(k.ofUser[v])
		}
	}
	isDense := additions > len(s.scores)
	if isDense {
		s.fill()
	}
	scores := s.scores
	for v, w := range weight {
		switch {
		case w == 0:
		case isDense:
			for _, i := range k.ofUser[v] {
				scores[i] += w
			}
		default:
			for _, i := range k.ofUser[v] {
				*s.scoreOf(i, 0) += w
			}
		}
	}
}
