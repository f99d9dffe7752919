package scoring

import (
	"math"

	"gonum.org/v1/gonum/floats"
)

// A user's loss is the mean over the targets of softplus(z - the target's score). z is the log of
// the sum of exp(score) over all items but the targets, which the weighted negatives estimate.

// computeLoss returns the sum of the losses of a group's users in both kinds of lists, and adds its
// gradient.
func (p *pass) computeLoss(n *Network, g *group, gradient []float64) (loss float64) {
	p.forward(n, &g.inputs)
	for user := range g.examples {
		for list := range listKinds {
			if candidates := g.examples[user].listOf(list); candidates != nil {
				loss += differentiate(candidates, p.scoreCandidates(user, list, candidates))
				p.spreadSlopes(user, list, candidates)
			}
		}
	}
	p.backward(n, &g.inputs, gradient)
	return loss
}

// scoreCandidates sets and returns p.scores.
func (p *pass) scoreCandidates(user, list int, candidates []candidate) []float64 {
	gates := p.gatesOf(user, list)
	p.scores = p.scores[:0]
	for i := range candidates {
		c := &candidates[i]
		score := scoreRelated(&gates, c.related)
		for k := range trendColumns {
			score += gates[k] * *p.trends.out.at(int(c.item), k)
		}
		if c.own >= 0 {
			score += ownGain * p.own.out.data[c.own]
		}
		p.scores = append(p.scores, score)
	}
	return p.scores
}

// scoreRelated returns the part of a score that comes from an item's relations to the history.
func scoreRelated(gates *[gateColumns]float64, related [2]float32) float64 {
	return gates[trendColumns]*float64(related[0]) + gates[trendColumns+1]*float64(related[1])
}

// differentiate returns a user's loss, and replaces each score by the derivative of the loss.
func differentiate(candidates []candidate, scores []float64) (loss float64) {
	var negatives, targets, pressure float64
	top := floats.Max(scores)
	for i := range candidates {
		scores[i] = exp(max(scores[i]-top, -200))
		negatives += float64(candidates[i].weight) * scores[i]
		if candidates[i].isTarget() {
			targets++
		}
	}
	for i := range candidates {
		if candidates[i].isTarget() {
			share := 1 / (targets * (negatives + scores[i]))
			loss += math.Log1p(negatives/scores[i]) / targets
			pressure, scores[i] = pressure+share, -negatives*share
		}
	}
	for i := range candidates {
		if !candidates[i].isTarget() {
			scores[i] *= float64(candidates[i].weight) * pressure
		}
	}
	return loss
}

// spreadSlopes passes the derivatives in p.scores on to the outputs of the network's parts.
func (p *pass) spreadSlopes(user, list int, candidates []candidate) {
	gates := p.gatesOf(user, list)
	var dGates [gateColumns]float64
	for i, slope := range p.scores {
		c := &candidates[i]
		for k := range trendColumns {
			dGates[k] += slope * *p.trends.out.at(int(c.item), k)
			*p.trends.dOut.at(int(c.item), k) += slope * gates[k]
		}
		dGates[trendColumns] += slope * float64(c.related[0])
		dGates[trendColumns+1] += slope * float64(c.related[1])
		if c.own >= 0 {
			p.own.dOut.data[c.own] += ownGain * slope
		}
	}
	for k, d := range dGates {
		*p.gates.dOut.at(user, list*gateColumns+k) = d
	}
}
