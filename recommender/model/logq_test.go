package model

import (
	"math"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/counter"
)

// surrogate returns the corrected loss in its published form (arXiv 2507.09331). The loss of a pair
// is sg(1-P) (z - s_p). s_p is the positive's score, z the log-sum-exp of s_n - log(N Q'(n)) over
// the N negatives that are not the user's own positives, Q' their distribution, and P the
// positive's fraction of exp(s_p) + exp(z). sg stops the gradient: if frozen is not nil, it has the
// factors sg(1-P). The factors are returned.
//
// The paper removes only the positive itself from the negatives, but here all positives of the user
// are removed. Of M draws from Q, N = M (1 - Q(own)) remain on average, with Q' = Q/(1 - Q(own)).
func (r *reference) surrogate(b *dataset.Batch, frozen []float64) (loss float64, factors []float64) {
	tau := math.Exp(r.p["log_temperature"][0])
	draws := float64(len(b.Negative))
	for u := range b.User {
		own := b.OwnItem[b.OwnOffset[u]:b.OwnOffset[u+1]]
		rest := 1.0 // 1 - Q(own), as probabilities
		for _, i := range own {
			rest -= math.Exp(float64(r.logQ[i])) / draws
		}
		targets := r.targets(b, u)
		pairs := make([][]float64, len(targets))
		for m, e := range r.user(b, u) {
			sum := 0.0
			for _, n := range b.Negative {
				if !slices.Contains(own, n) {
					q := math.Exp(float64(r.logQ[n])) / draws / rest
					sum += math.Exp(dot(e, r.item(n))/tau) / (draws * rest * q)
				}
			}
			for _, p := range targets[m] {
				s, z := dot(e, r.item(p))/tau, math.Log(sum)
				factors = append(factors, 1-math.Exp(s)/(math.Exp(s)+sum))
				f := factors[len(factors)-1]
				if frozen != nil {
					f = frozen[len(factors)-1]
				}
				pairs[m] = append(pairs[m], f*(z-s))
			}
		}
		if slices.ContainsFunc(pairs, func(x []float64) bool { return len(x) > 0 }) {
			loss += r.average(pairs)
		}
	}
	return loss, factors
}

// TestCorrectedIsThePublishedGradient: logq corrected has the gradient of the published form,
// although the losses differ.
func TestCorrectedIsThePublishedGradient(t *testing.T) {
	w := tinyWhat()
	w.Loss.LogQ = logQCorrected
	s := newSetup(t, w, tinyMeta())
	b := randomBatch(random(4), s.m, 5, 1, 6)
	copy(s.logQ, distribution(len(s.logQ), len(b.Negative)))
	r := s.reference()
	grad, res := s.gradient(t, b)
	loss, frozen := r.surrogate(b, nil)
	if len(frozen) < 10 || math.Abs(loss-res.Loss) < 1e-2 {
		t.Fatalf("%d pairs, losses %v and %v: nothing to compare", len(frozen), loss, res.Loss)
	}
	published := func() float64 { loss, _ := r.surrogate(b, frozen); return loss }
	checkGradient(t, grad, s.m.Tensors(), &r.referenceLayers, published, tolerance)
}

// distribution returns log Q for a number of draws. Q adds up to this number.
func distribution(items, draws int) []float32 {
	q := make([]float64, items)
	sum := 0.0
	for i := range q {
		q[i] = math.Exp(math.Sin(float64(3 * i)))
		sum += q[i]
	}
	out := make([]float32, items)
	for i := range q {
		out[i] = float32(math.Log(q[i] / sum * float64(draws)))
	}
	return out
}

// TestPoolEstimatesTheCatalogue: on average over pools, each item of the catalogue has the weight 1
// in the corrected pool. So the sum over the pool estimates the sum over the catalogue, also
// without a user's own items. Without correction, the weight is the frequency of the item.
func TestPoolEstimatesTheCatalogue(t *testing.T) {
	const draws, pools = 12, 5_000
	m, err := New(tinyWhat(), tinyMeta())
	if err != nil {
		t.Fatal(err)
	}
	logQ := distribution(m.sizes.items, draws)
	for _, mode := range []string{logQOn, logQCorrected, logQOff} {
		var c candidates
		var list itemList
		mean := make([]float64, m.sizes.items)
		key := counter.Key(3, counter.InBatch)
		for k := range uint64(pools) {
			b := &dataset.Batch{}
			for i := range uint64(draws) {
				b.Negative = append(b.Negative, categorical(logQ, draws, counter.Unit(key, k*draws+i)))
			}
			list.reset()
			c.collectItems(&list, b, nil, logQ, mode)
			for row, bias := range c.poolBias {
				mean[list.item[row]] += math.Exp(float64(bias)) / pools
			}
		}
		for i, x := range mean {
			q := math.Exp(float64(logQ[i]))
			want, sd := 1.0, 1/math.Sqrt(pools*q) // of a Poisson count with mean q, divided by q
			if mode == logQOff {
				want, sd = q, math.Sqrt(q/pools)
			}
			if math.Abs(x-want) > 5*sd {
				t.Errorf("%s, item %d: counts %.4f on average, want %.4f +- %.4f", mode, i, x, want, sd)
			}
		}
	}
}

// categorical returns the item for a random number x in [0, 1).
func categorical(logQ []float32, draws int, x float64) int32 {
	for i, q := range logQ {
		if x -= math.Exp(float64(q)) / float64(draws); x < 0 {
			return int32(i)
		}
	}
	return int32(len(logQ) - 1)
}
