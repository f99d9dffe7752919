package model

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// rankerReference is the ranker and its loss in float64, written from the definitions, impression
// by impression. The numbers of the host are inputs, which TestMatchCounts checks.
type rankerReference struct {
	referenceLayers
	m       *Ranker
	items   *RankerCatalogue
	numbers []float32
}

// reference returns the reference for the batch that the runner has read last.
func (s *rankerSetup) reference() *rankerReference { return s.referenceFor(s.run) }

func (s *rankerSetup) referenceFor(run *RankerRunner) *rankerReference {
	w := &s.m.what
	layers := referenceLayers{p: float64s(s.m, s.params), heads: w.Heads, dropout: float32(w.Dropout), seed: s.m.seed}
	return &rankerReference{layers, s.m, s.items, run.in.numbers}
}

func (r *rankerReference) userVector(b *impressions.Batch, q int) []float64 {
	if d := r.m.sizes.user; d > 0 {
		return scaled(b.UserVector[q*d:][:d])
	}
	return []float64{1}
}

// past returns the tokens of a request's past actions, before the input map.
func (r *rankerReference) past(b *impressions.Batch, q int) (tokens [][]float64) {
	for i := b.PastOffset[q]; i < b.PastOffset[q+1]; i++ {
		x := append(scaled(r.items.vectors.Row(int(b.PastItem[i]))), rowOf(r.p["tower.action.weight"], actionWidth, b.PastAction[i])...)
		if r.m.sizes.durations {
			x = append(x, .3*math.Log1p(float64(b.PastDuration[i])))
		}
		age, phase := float64(b.PastAgeMS[i])/1000, r.p["tower.age.phase"]
		for k := range agePeriodCount {
			period := 60 * math.Pow(28*86400/60., float64(k)/(agePeriodCount-1))
			x = append(x, math.Cos(2*math.Pi*age/period+phase[2*k]), math.Sin(2*math.Pi*age/period+phase[2*k+1]))
		}
		tokens = append(tokens, append(x, .1*math.Log1p(age)))
	}
	return tokens
}

func (r *rankerReference) tower(b *impressions.Batch, q int) []float64 {
	h := r.m.what.Width
	var x [][]float64
	for _, t := range r.past(b, q) {
		x = append(x, r.linear("tower.tokens", t))
	}
	if r.m.what.Tower == recspec.TowerMean {
		mean := make([]float64, h)
		for _, t := range x {
			for i, v := range gelu(t) {
				mean[i] += v / float64(len(x))
			}
		}
		return r.linear("tower.read", mean)
	}
	x = append(x, r.linear("tower.request", r.userVector(b, q)))
	from := int(b.PastOffset[q]) + q // the first token's row
	for l := range r.m.what.Layers {
		if r.m.prunesLastBlock && l == r.m.what.Layers-1 {
			from = q - (len(x) - 1) // the request's token has the dropout of row q
		}
		x = r.block("tower.", l, from, x)
	}
	return r.linear("tower.read", r.layerNorm("tower.norm", x[len(x)-1]))
}

// transAct returns the result of TransAct's tower for impression i of request q.
func (r *rankerReference) transAct(b *impressions.Batch, q, i int) (out []float64) {
	candidate := r.linear("tower.item", scaled(r.items.vectors.Row(int(b.Item[i]))))
	var x [][]float64
	for _, t := range r.past(b, q) {
		x = append(x, plus(r.linear("tower.tokens", t), candidate))
	}
	x = append(x, plus(r.p["tower.none.weight"], candidate))
	from := 0 // the first token's row
	for k := range q {
		from += int((b.Offset[k+1] - b.Offset[k]) * (b.PastOffset[k+1] - b.PastOffset[k] + 1))
	}
	from += (i - int(b.Offset[q])) * len(x)
	for l := range r.m.what.Layers {
		x = r.block("tower.", l, from, x)
	}
	most := slices.Repeat([]float64{math.Inf(-1)}, r.m.what.Width)
	for k := range x {
		x[k] = r.layerNorm("tower.norm", x[k])
		for c, v := range x[k] {
			most[c] = max(most[c], v)
		}
	}
	none := len(x) - 1
	for k := range 10 {
		newest := none - 1 - k
		if newest < 0 {
			newest = none
		}
		out = append(out, x[newest]...)
	}
	return append(out, r.linear("tower.read", most)...)
}

// ownFeatures returns the columns of the own features of impression i.
func (r *rankerReference) ownFeatures(b *impressions.Batch, i int) []float64 {
	e := r.m.encoding.Features
	if e == nil {
		return nil
	}
	var ramps, embeddings []float64
	for k, f := range e.Numbers {
		x := float64(b.Numbers[i*len(e.Numbers)+k])
		if math.IsNaN(x) {
			ramps = append(ramps, make([]float64, len(f.Edges)-1)...)
			ramps = append(ramps, 1)
			continue
		}
		for j := range len(f.Edges) - 1 {
			low, high := float64(f.Edges[j]), float64(f.Edges[j+1])
			ramps = append(ramps, min(max((x-low)/(high-low), 0), 1)-.5)
		}
		ramps = append(ramps, 0)
	}
	first := int32(0)
	for k, f := range e.Categories {
		row := first + b.Categories[i*len(e.Categories)+k]
		embeddings = append(embeddings, rowOf(r.p["features.table.weight"], 8, row)...)
		first += int32(len(f.Values)) + 1
	}
	if len(ramps) > 128 {
		ramps = r.linear("features.numbers", ramps)
	}
	if len(embeddings) > 128 {
		embeddings = r.linear("features.categories", embeddings)
	}
	return slices.Concat(ramps, embeddings)
}

// logits returns the logits of impression i, which belongs to request q.
func (r *rankerReference) logits(b *impressions.Batch, q, i int, tower []float64) []float64 {
	candidate := scaled(r.items.vectors.Row(int(b.Item[i])))
	x := r.linear("candidate", candidate)
	x = append(x, rowOf(r.p["interest.weight"], interestWidth, r.items.interest[b.Item[i]])...)
	x = append(x, rowOf(r.p["surface.weight"], surfaceWidth, b.Surface[i])...)
	n := r.m.numberCount()
	for _, v := range r.numbers[i*n:][:n] {
		x = append(x, float64(v))
	}
	if r.m.sizes.user > 0 {
		u, v := r.linear("user", r.userVector(b, q)), r.linear("item", scaled(r.items.space.Row(int(b.Item[i]))))
		x = slices.Concat(x, u, v, times(u, v))
	}
	if r.m.what.Tower == recspec.TowerTransAct {
		x = append(x, r.transAct(b, q, i)...)
	} else if tower != nil {
		x = slices.Concat(x, tower, times(tower, r.linear("tower.item", candidate)))
	}
	x = append(x, r.ownFeatures(b, i)...)
	x0 := x
	for k := range r.m.what.Cross {
		x = plus(times(x0, r.linear(fmt.Sprintf("cross.%d", k), x)), x)
	}
	x = r.drop(rankDropFeatures, i, x)
	x = r.drop(rankDropUp, i, gelu(r.linear("up", x)))
	x = plus(r.linear("heads", gelu(r.linear("middle", x))), rowOf(r.p["places.weight"], r.m.sizes.labels, b.Position[i]))
	for l := 0; l < len(x) && len(b.Shifts) > 0; l++ {
		x[l] += float64(b.Shifts[q*len(x)+l])
	}
	return x
}

func (r *rankerReference) loss(b *impressions.Batch) (loss float64) {
	r.step, r.shard = b.Step, b.Shard
	for q := range b.Request {
		var tower []float64
		if r.m.what.Tower == recspec.TowerMean || r.m.what.Tower == recspec.TowerTransformer {
			tower = r.tower(b, q)
		}
		for i := b.Offset[q]; i < b.Offset[q+1]; i++ {
			for l, z := range r.logits(b, q, int(i), tower) {
				if b.Labels[i]>>l&1 == 1 {
					z = -z
				}
				loss += math.Log1p(math.Exp(z))
			}
		}
	}
	return loss
}

// randomRequests returns requests with the given numbers of past actions.
func randomRequests(rng *rand.Rand, m *Ranker, past ...int) *impressions.Batch {
	s := &m.sizes
	b := &impressions.Batch{Step: 3, Shard: 1, Offset: []int32{0}, PastOffset: []int32{0}, UserVector: unitRows(rng, len(past), s.user)}
	for q, n := range past {
		b.Request = append(b.Request, uint64(q))
		for l := range s.labels {
			b.Shifts = append(b.Shifts, float32(q%3-l)/4)
		}
		for range 1 + rng.IntN(4) {
			b.Item, b.Surface = append(b.Item, int32(rng.IntN(s.items))), append(b.Surface, int32(rng.IntN(s.surfaces)))
			b.Labels = append(b.Labels, int32(rng.IntN(1<<s.labels)))
			for range s.counters {
				b.Counters = append(b.Counters, float32(rng.NormFloat64()))
			}
			addRandomFeatures(b, rng, m.encoding.Features)
			b.Position = append(b.Position, int32(len(b.Item)%3))
		}
		for range n {
			b.PastItem, b.PastAction = append(b.PastItem, int32(rng.IntN(s.items))), append(b.PastAction, int32(rng.IntN(s.actions)))
			b.PastAgeMS, b.PastDuration = append(b.PastAgeMS, 1+rng.Int64N(9*dayMS)), append(b.PastDuration, rng.Float32()*60)
		}
		b.Offset, b.PastOffset = append(b.Offset, int32(len(b.Item))), append(b.PastOffset, int32(len(b.PastItem)))
	}
	return b
}

// addRandomFeatures appends the own features of one impression. Every fifth number is missing.
func addRandomFeatures(b *impressions.Batch, rng *rand.Rand, e *dataset.FeatureEncoding) {
	if e == nil {
		return
	}
	for range e.Numbers {
		x := float32(rng.NormFloat64())
		if rng.IntN(5) == 0 {
			x = dataset.MissingNumber()
		}
		b.Numbers = append(b.Numbers, x)
	}
	for _, f := range e.Categories {
		b.Categories = append(b.Categories, int32(rng.IntN(len(f.Values)+1)))
	}
}
