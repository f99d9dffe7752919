// Package pinnersage represents a user by the weighted average of item vectors, one for each
// cluster of the items that the user chose. It follows PinnerSage (KDD 2020), as the control group
// of "Rethinking Personalized Ranking at Pinterest" uses it.
package pinnersage

import (
	"cmp"
	"math"
	"slices"
)

const (
	// MaxAgeDays and MaxItems limit the items that are clustered: the newest ones count.
	MaxAgeDays = 90
	MaxItems   = 150

	// maxDistance is Ward's distance above which clusters are not joined, between unit vectors. The
	// paper does not publish it.
	maxDistance = 1.2
	decayPerDay = 0.01
	topClusters = 20
)

// Average returns the user's vector, of length 1. items are the unit vectors of the chosen items,
// and ages are the days since each choice. Without items, the vector is zero.
//
// Each cluster is represented by its medoid: the member with the smallest sum of squared distances
// to the other members, which is the member nearest to the centroid. A cluster's importance is the
// sum of exp(-.01 age) over its members. The 20 most important clusters are averaged.
func Average(items [][]float32, ages []float64, dim int) []float32 {
	out := make([]float32, dim)
	if len(items) == 0 {
		return out
	}
	clusters := clusterByWard(items)
	importance := make([]float64, len(clusters))
	for c, members := range clusters {
		for _, i := range members {
			importance[c] += math.Exp(-decayPerDay * ages[i])
		}
	}
	order := make([]int, len(clusters))
	for c := range order {
		order[c] = c
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(importance[b], importance[a]) })
	sum := make([]float64, dim)
	for _, c := range order[:min(len(order), topClusters)] {
		for j, x := range items[findMedoid(items, clusters[c])] {
			sum[j] += importance[c] * float64(x)
		}
	}
	norm := 0.0
	for _, x := range sum {
		norm += x * x
	}
	norm = math.Sqrt(norm)
	if norm > 0 {
		for j, x := range sum {
			out[j] = float32(x / norm)
		}
	}
	return out
}

// findMedoid returns the member that is nearest to the centroid.
func findMedoid(items [][]float32, members []int) int {
	centroid := make([]float64, len(items[0]))
	for _, i := range members {
		for j, x := range items[i] {
			centroid[j] += float64(x) / float64(len(members))
		}
	}
	best, least := members[0], math.Inf(1)
	for _, i := range members {
		d := 0.0
		for j, x := range items[i] {
			d += (float64(x) - centroid[j]) * (float64(x) - centroid[j])
		}
		if d < least {
			best, least = i, d
		}
	}
	return best
}

// clusterByWard joins the items to clusters by Ward's method, up to maxDistance. It follows chains
// of nearest neighbours: two clusters that are each other's nearest neighbour are joined, which
// gives the same clusters as joining the nearest pair of all. Clusters and members are in ascending
// order.
func clusterByWard(items [][]float32) [][]int {
	n := len(items)
	squares := squaredDistances(items)
	members := make([][]int, n) // nil: joined to another cluster
	for i := range members {
		members[i] = []int{i}
	}
	closed := make([]bool, n) // no other cluster is near enough
	var chain []int
	for {
		if len(chain) == 0 {
			first := slices.IndexFunc(closed, func(done bool) bool { return !done })
			if first < 0 {
				break
			}
			chain = append(chain, first)
		}
		a := chain[len(chain)-1]
		before := -1
		if len(chain) > 1 {
			before = chain[len(chain)-2]
		}
		b, least := before, math.Inf(1)
		if before >= 0 {
			least = squares[a*n+before]
		}
		for k := range n {
			if k != a && members[k] != nil && squares[a*n+k] < least {
				b, least = k, squares[a*n+k]
			}
		}
		switch {
		case b < 0 || least > maxDistance*maxDistance:
			// Joining other clusters makes no distance smaller, so a never gets a nearer neighbour.
			closed[a] = true
			chain = chain[:len(chain)-1]
		case b == before:
			joinClusters(squares, members, a, b)
			closed[b] = true
			chain = chain[:len(chain)-2]
		default:
			chain = append(chain, b)
		}
	}
	members = slices.DeleteFunc(members, func(m []int) bool { return m == nil })
	for _, m := range members {
		slices.Sort(m)
	}
	return members
}

// joinClusters adds cluster b to a, and updates the distances by the formula of Lance and Williams.
func joinClusters(squares []float64, members [][]int, a, b int) {
	n, na, nb := len(members), float64(len(members[a])), float64(len(members[b]))
	between := squares[a*n+b]
	for k := range n {
		if k == a || k == b || members[k] == nil {
			continue
		}
		nk := float64(len(members[k]))
		d := ((na+nk)*squares[a*n+k] + (nb+nk)*squares[b*n+k] - nk*between) / (na + nb + nk)
		squares[a*n+k], squares[k*n+a] = d, d
	}
	members[a] = append(members[a], members[b]...)
	members[b] = nil
}

// measurePlainly returns the squared distances of all pairs of items.
func measurePlainly(items [][]float32) []float64 {
	n := len(items)
	squares := make([]float64, n*n)
	for i := range n {
		for k := range i {
			var d float32
			for j, x := range items[i] {
				x -= items[k][j]
				d += x * x
			}
			squares[i*n+k], squares[k*n+i] = float64(d), float64(d)
		}
	}
	return squares
}
