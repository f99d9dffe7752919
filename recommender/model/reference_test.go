package model

import (
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

// reference is the network and its loss in float64, written from the definitions: one softmax for
// each pair, token by token.
type reference struct {
	referenceLayers
	m       *Model
	vectors []float32
	logQ    []float32
}

func (s *setup) reference() *reference {
	w := &s.m.what
	layers := referenceLayers{p: float64s(s.m, s.params), heads: w.Model.Heads, causal: true, dropout: float32(w.Model.Dropout), seed: w.Seed}
	return &reference{layers, s.m, s.vectors, s.logQ}
}

func (r *reference) tower(name string, x []float64) []float64 {
	y := r.linear(name+".down", gelu(r.linear(name+".up", x)))
	normalise(y)
	return y
}

func (r *reference) vector(item int32) []float64 {
	n := r.m.sizes.vector
	v := scaled(r.vectors[int(item)*n:][:n])
	if r.m.what.Model.ItemIDs {
		return plus(v, rowOf(r.p[itemTable], n, item))
	}
	return v
}

func (r *reference) item(item int32) []float64 { return r.tower("items", r.vector(item)) }

func (r *reference) time(name string, ms int64, periods []float64) []float64 {
	t := float64(ms) / 1000
	phase := r.p["encodings."+name+".phase"]
	var y []float64
	for i, p := range periods {
		angle := 2 * math.Pi * math.Mod(t, p) / p
		y = append(y, math.Cos(angle+phase[2*i]), math.Sin(angle+phase[2*i+1]))
	}
	return append(y, .1*math.Log1p(t))
}

var long = []float64{900, 1800, 2700, 3600, 7200, 14400, 28800, 57600, 86400, 604800, 2419200, 31536000}

var short = func() []float64 {
	p := make([]float64, 32)
	for k := range p {
		p[k] = math.Exp(math.Log(28*86400) * float64(k) / 31)
	}
	return p
}()

// token returns the input vector of token i of user u.
func (r *reference) token(b *dataset.Batch, u, i int) []float64 {
	f, s := r.m.what.Model.Drop, &r.m.sizes
	from, to := int(b.Offset[u]), int(b.Offset[u+1])
	var a []float64
	if !f.Item {
		a = append(a, r.vector(b.Item[i])...)
	}
	if !f.Action {
		a = append(a, rowOf(r.p["embeddings.action.weight"], s.actionDim, b.Action[i])...)
	}
	if !f.Surface && s.surfaces > 0 {
		a = append(a, rowOf(r.p["embeddings.surface.weight"], s.surfaceDim, b.Surface[i])...)
	}
	if !f.Duration && r.m.features.duration {
		a = append(a, .3*math.Log1p(float64(b.Duration[i])))
	}
	if !f.Absolute {
		a = append(a, r.time("absolute_time", b.TimeMS[i], long)...)
	}
	if !f.Relative {
		a = append(a, r.time("relative_time", b.TimeMS[to-1]-b.TimeMS[i], short)...)
	}
	if !f.Gap {
		gap := int64(0)
		if i > from {
			gap = b.TimeMS[i] - b.TimeMS[i-1]
		}
		a = append(a, r.time("gap_time", gap, short)...)
	}
	return a
}

// user returns the embeddings at the tokens of user u.
func (r *reference) user(b *dataset.Batch, u int) [][]float64 {
	r.step, r.shard = b.Step, b.Shard
	from, to := int(b.Offset[u]), int(b.Offset[u+1])
	if from == to {
		return nil
	}
	var x [][]float64
	for i := from; i < to; i++ {
		y := r.linear("input", r.token(b, u, i))
		if !r.m.what.Model.Drop.Position {
			y = plus(y, rowOf(r.p["position.weight"], len(y), int32(to-1-i)))
		}
		x = append(x, r.drop(0, i, y))
	}
	for l := range r.m.sizes.layers {
		x = r.block("", l, from, x)
	}
	for i := range x {
		x[i] = r.tower("output", r.layerNorm("norm", x[i]))
	}
	return x
}

// targets returns the items that each token of user u predicts. TestSampledTargets checks the
// targets of sampled objectives.
func (r *reference) targets(b *dataset.Batch, u int) [][]int32 {
	from, to := b.Offset[u], b.Offset[u+1]
	out := make([][]int32, to-from)
	if r.m.what.Loss.Objective != objectiveExact {
		var g targets
		g.chooseItems(b, r.m)
		for i := range out {
			out[i] = g.item[g.lo[int(from)+i]:g.hi[int(from)+i]]
		}
		return out
	}
	for i := range out {
		t := b.TimeMS[int(from)+i]
		for j := b.PosOffset[u]; j < b.PosOffset[u+1]; j++ {
			if p := b.PosTimeMS[j]; p > t && p <= t+int64(r.m.what.Loss.HorizonDays*24*hourMS) {
				out[i] = append(out[i], b.PosItem[j])
			}
		}
	}
	return out
}

// loss returns the loss by definition: for each user, token and target, a softmax over the target
// and the negatives that are not positives of the user.
func (r *reference) loss(b *dataset.Batch) (loss float64, users int) {
	tau := max(math.Exp(r.p["log_temperature"][0]), .01)
	items := map[int32][]float64{}
	for _, list := range [][]int32{b.Negative, b.PosItem} {
		for _, i := range list {
			items[i] = r.item(i)
		}
	}
	mode := r.m.what.Loss.LogQ
	for u := range b.User {
		own := b.OwnItem[b.OwnOffset[u]:b.OwnOffset[u+1]]
		left := slices.DeleteFunc(slices.Clone(b.Negative), func(n int32) bool { return slices.Contains(own, n) })
		if float64(len(left))/float64(len(b.Negative)) < r.m.what.Negatives.MinUnmasked {
			own = nil
		}
		targets := r.targets(b, u)
		pairs := make([][]float64, len(targets)) // losses, by token
		any := false
		for m, e := range r.user(b, u) {
			for _, p := range targets[m] {
				a := dot(e, items[p]) / tau
				if mode == logQOn {
					a -= float64(r.logQ[p])
				}
				sum := math.Exp(a)
				for _, n := range b.Negative {
					if slices.Contains(own, n) {
						continue
					}
					s := dot(e, items[n]) / tau
					if mode != logQOff {
						s -= float64(r.logQ[n])
					}
					sum += math.Exp(s)
				}
				pairs[m] = append(pairs[m], math.Log(sum)-a)
				any = true
			}
		}
		if any {
			users++
			loss += r.average(pairs)
		}
	}
	return loss, users
}

// average returns the weighted mean of a user's pair losses.
func (r *reference) average(pairs [][]float64) float64 {
	l := &r.m.what.Loss
	mean := func(tokens [][]float64) (x float64, ok bool) {
		sum, n := 0.0, 0.0
		for _, t := range tokens {
			for _, pair := range t {
				w := 1.0
				if l.Weights != weightsPairs {
					w = 1 / float64(len(t))
				}
				sum, n = sum+w*pair, n+w
			}
		}
		return sum / n, n > 0
	}
	share := 1.0
	if l.Weights == weightsTokens {
		share = 0
		for _, t := range pairs {
			share += float64(min(len(t), 1)) / float64(r.m.what.Model.Window)
		}
	}
	last := len(pairs) - 1
	newest, has := mean(pairs[last:])
	rest, have := mean(pairs[:last])
	if l.NewestWeight == newestEqual && has && have {
		return share * (newest + rest) / 2
	}
	x, _ := mean(pairs)
	return share * x
}
