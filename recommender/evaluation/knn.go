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

// knnGroup scores turnMembers consecutive members together. If they share items with most training
// users, as in a grocery, one pass over all lists then serves them all.
type knnGroup struct {
	*knn
	first     int // member; -1 before the first group
	histories [turnMembers][]int32
	weights   [][turnMembers]float64 // x w, by training user
	additions [turnMembers]int       // that each member needs alone
	sums      [][turnMembers]float64 // x'(x w), by item; empty if the pass would not pay
}

// newWriter implements sparseScores.newWriter.
func (k *knn) newWriter() func(int, *sheet) {
	g := &knnGroup{knn: k, first: -1, weights: make([][turnMembers]float64, len(k.ofUser))}
	return func(member int, s *sheet) {
		if first := member - member%turnMembers; first != g.first {
			g.readGroup(first)
		}
		g.addUsers(s, member-g.first)
		k.finishScores(g.histories[member-g.first], s)
	}
}

func (g *knnGroup) readGroup(first int) {
	g.first, g.additions, g.sums = first, [turnMembers]int{}, g.sums[:0]
	clear(g.weights)
	for j := range min(turnMembers, len(g.p.members)-first) {
		items, _ := g.p.pastPositives(first + j)
		g.histories[j] = listDistinct(items)
		for _, h := range g.histories[j] {
			weights, w := g.weights, g.inverse[h]
			for _, v := range g.ofItem[h] {
				weights[v][j] += w
			}
		}
	}
	alone, together := 0, len(g.ofItem)
	for v, items := range g.ofUser {
		together += len(items)
		for j, w := range &g.weights[v] {
			if w != 0 {
				g.additions[j] += len(items)
				alone += len(items)
			}
		}
	}
	if alone <= 2*together { // a step of the pass takes about as long as two single additions
		return
	}
	for _, users := range g.ofItem {
		g.sums = append(g.sums, sumWeights(g.weights, users))
	}
}

// sumWeights keeps each sum in a register.
func sumWeights(weights [][turnMembers]float64, users []int32) [turnMembers]float64 {
	var a, b, c, d, e, f, g, h float64
	for _, v := range users {
		w := &weights[v]
		a, b, c, d, e, f, g, h = a+w[0], b+w[1], c+w[2], d+w[3], e+w[4], f+w[5], g+w[6], h+w[7]
	}
	return [...]float64{a, b, c, d, e, f, g, h}
}

// finishScores turns the sums of a history's users into scores.
func (k *knn) finishScores(items []int32, s *sheet) {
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

// addUsers adds the weight that each training user has for member j to the user's items. All ways
// add in the order of the users, and give the same bits.
func (g *knnGroup) addUsers(s *sheet, j int) {
	scores, isDense := s.scores, g.additions[j] > len(s.scores)
	if isDense {
		s.fill()
	}
	if isDense && len(g.sums) > 0 {
		for i := range scores {
			scores[i] = g.sums[i][j]
		}
		return
	}
	for v, items := range g.ofUser {
		switch w := g.weights[v][j]; {
		case w == 0:
		case isDense:
			for _, i := range items {
				scores[i] += w
			}
		default:
			for _, i := range items {
				*s.scoreOf(i, 0) += w
			}
		}
	}
}
