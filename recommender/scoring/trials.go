package scoring

import "math"

// The parts of a candidate's score whose weights WeighTowers fits.
const (
	countsPart   = iota // the network's score, without the related part
	personalPart        // <user - mean user, item>
	commonPart          // <mean user, item>
	surprisePart        // the later popularity, less what weighing.foreseePopularity returns
	relatedPart         // what the network adds for items that are related to the user's history
	partCount
)

// blend has a weight for each part.
type blend [partCount]float64

const (
	defaultWeight = 2
	defaultUsers  = 25 // the default counts as much as so many users
	maxWeight     = 32
	// blendPenalty keeps a weight at its default if the trials say nothing about it.
	blendPenalty = .05
	// leastPromise ends a fit. The loss is a sum over the trials, so the next step would be well
	// within the weights' standard errors.
	leastPromise = .1
	// The free and the cautious fit count equally if the towers lower the loss by hindsightCost
	// times as much as the later popularity does.
	hindsightCost = 4
	// Where popularity moves, hindsight also tells the towers who will like the newest items. The
	// cautious weights keep staleWeight of the personal weight, and staleCommon of that for the
	// common part.
	staleWeight = .6
	staleCommon = .25
)

var (
	defaultBlend = blend{1, defaultWeight, defaultWeight, 0, 1}
	// The counts keep some weight, because only they know what a user has returned.
	lowestBlend  = blend{.1, 0, -maxWeight, -2, 0}
	highestBlend = blend{2, maxWeight, maxWeight, 2, 2}
)

// trial is an example with the parts of each candidate's score.
type trial struct {
	user       int32
	candidates []candidate
	parts      [][partCount]float32
}

type trials []trial

func (all trials) countUsers() int {
	users := map[int32]bool{}
	for _, t := range all {
		users[t.user] = true
	}
	return len(users)
}

// chooseBlend returns the weights for the time after the cut, which the towers have not seen.
//
// A free fit lets the towers take over what the counts say about popularity. That is right where
// popularity is steady. Where it moves, the towers know it only in hindsight, and will be out of
// date. So the result lies between the free fit and a cautious one, which leaves popularity to the
// counts. It is also drawn towards the default if users are few.
func (all trials) chooseBlend() blend {
	users := float64(all.countUsers())
	if users < fewestUsers {
		return defaultBlend
	}
	plain := all.measureLoss(blend{countsPart: 1, relatedPart: 1})
	hindsight := all.minimize(plain, surprisePart)
	cautious := all.minimize(hindsight, surprisePart, personalPart)
	free := all.minimize(cautious, surprisePart, personalPart, countsPart, commonPart, relatedPart)

	hindsightGain := plain.loss - hindsight.loss
	towersGain := hindsight.loss - free.loss
	trust := 0.0
	if towersGain > 0 {
		trust = towersGain / (towersGain + hindsightCost*hindsightGain)
	}

	cautious.at[personalPart] *= staleWeight
	cautious.at[commonPart] = staleCommon * cautious.at[personalPart]

	var chosen blend
	for k := range chosen {
		fitted := trust*free.at[k] + (1-trust)*cautious.at[k]
		chosen[k] = roundWeight((users*fitted + defaultUsers*defaultBlend[k]) / (users + defaultUsers))
	}
	return chosen
}

func roundWeight(w float64) float64 { return math.Round(100*w) / 100 }

// minimize moves the weights of some parts by a damped Newton's method; the loss is convex. It
// takes only steps that lower the loss, so the weights stay finite whatever the towers return.
func (all trials) minimize(here parabola, parts ...int) parabola {
	length := 1.0
	for range 40 {
		next := here.findBottom(parts)
		promise := 0.0
		for k := range next {
			move := length * (next[k] - here.at[k])
			next[k] = here.at[k] + move
			promise -= move * here.slope[k]
		}
		if !(promise > leastPromise) { // also NaN
			break
		}
		there := all.measureLoss(next)
		if there.loss < here.loss {
			here = there
			length = min(1, 2*length)
		} else {
			length /= 4
		}
	}
	return here
}

// parabola approximates the loss near some weights.
type parabola struct {
	at        blend
	loss      float64
	slope     blend
	curvature [partCount]blend // the covariance of the parts among the negatives
}

// findBottom returns the lowest point that the weights of some parts can reach within their limits.
// It uses coordinate descent.
func (p *parabola) findBottom(parts []int) blend {
	bottom := p.at
	for range 1000 {
		for _, j := range parts {
			slope := p.slope[j]
			for k := range bottom {
				slope += p.curvature[j][k] * (bottom[k] - p.at[k])
			}
			bottom[j] = min(max(bottom[j]-slope/p.curvature[j][j], lowestBlend[j]), highestBlend[j])
		}
	}
	return bottom
}

func (all trials) measureLoss(weights blend) parabola {
	p := parabola{at: weights}
	for k, w := range weights {
		distance := w - defaultBlend[k]
		p.loss += blendPenalty * distance * distance / 2
		p.slope[k] = blendPenalty * distance
		p.curvature[k][k] = blendPenalty
	}
	var slopes []float64
	for _, t := range all {
		slopes = slopes[:0]
		for i := range t.parts {
			x := &t.parts[i]
			slopes = append(slopes, weights[0]*float64(x[0])+weights[1]*float64(x[1])+weights[2]*float64(x[2])+weights[3]*float64(x[3])+weights[4]*float64(x[4]))
		}
		p.loss += differentiate(t.candidates, slopes)
		p.addTrial(t.parts, slopes)
	}
	return p
}

func (p *parabola) addTrial(parts [][partCount]float32, slopes []float64) {
	var sums blend
	mass := negligible
	for i, slope := range slopes {
		x := blend{float64(parts[i][0]), float64(parts[i][1]), float64(parts[i][2]), float64(parts[i][3]), float64(parts[i][4])}
		if slope < 0 { // a target
			for j := range x {
				p.slope[j] += slope * x[j]
			}
			continue
		}
		mass += slope
		for j := range x {
			weighted := slope * x[j]
			sums[j] += weighted
			row := &p.curvature[j]
			row[0] += weighted * x[0]
			row[1] += weighted * x[1]
			row[2] += weighted * x[2]
			row[3] += weighted * x[3]
			row[4] += weighted * x[4]
		}
	}
	for j := range sums {
		p.slope[j] += sums[j]
		for k := range sums {
			p.curvature[j][k] -= sums[j] * sums[k] / mass
		}
	}
}
