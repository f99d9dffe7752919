package scoring

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/progress"
)

const (
	defaultWeight = 2
	defaultUsers  = 100 // the default counts as much as so many users
	maxWeight     = 32
	momentUsers   = 500
	widePoolSize  = 1024
)

// TowerWeights are the weights of the towers' cosine in the learned score.
type TowerWeights struct {
	All     float64 `json:"towers"`
	NewOnly float64 `json:"towers_new_only"` // in a list of items that the user did not have
	Users   int     `json:"users"`           // held-out users on whom they were measured
}

// Towers has the embeddings of a model.
type Towers struct {
	Dim   int
	Items []float32
	// EmbedUsers embeds users of the data set with their actions up to a time.
	EmbedUsers func(users []int32, atMS int64) ([]float32, error)
}

// WeighTowers measures what a model's towers add to the network of a data set. It uses held-out
// users before the cut, whom neither the towers nor the item vectors have seen. The towers do know
// from other users what became popular after a moment. So the fit has that popularity as a second
// term, which takes the credit for it and is then dropped.
func WeighTowers(ctx context.Context, d *dataset.Dataset, n *Network, towers Towers) (TowerWeights, error) {
	w := &weighing{timeline: newTimeline(d), network: n, towers: towers, random: rand.New(rand.NewPCG(1, 2))}
	users, _ := w.listUsers(0, d.Meta().HeldoutUsers)
	moments := w.chooseMoments(users)
	for i, moment := range moments {
		progress.Report(ctx, "weighing the towers: moments", i, len(moments))
		if err := w.addMoment(moment, takeEvenly(users[moment], min(momentUsers, len(users[moment])))); err != nil {
			return TowerWeights{}, fmt.Errorf("weigh the towers: %w", err)
		}
	}
	progress.Report(ctx, "weighing the towers", 0, 0)
	all, newOnly := w.trials[allItems], w.trials[newItems]
	return TowerWeights{all.chooseWeight(), newOnly.chooseWeight(), all.countUsers()}, ctx.Err()
}

type weighing struct {
	*timeline
	network *Network
	towers  Towers
	random  *rand.Rand
	trials  [listKinds]trials
}

// chooseMoments returns the moments with users that are nearest to some distances from the cut.
func (w *weighing) chooseMoments(users [][]int32) (chosen []int) {
	for _, windows := range []float64{3, 2, 1, .5} {
		nearest, least := -1, math.Inf(1)
		for i, ms := range w.moments {
			if distance := math.Abs(float64(w.endMS-ms) - windows*float64(w.windowMS)); distance < least && len(users[i]) > 0 {
				nearest, least = i, distance
			}
		}
		if nearest >= 0 {
			chosen = append(chosen, nearest)
		}
	}
	return slices.Compact(chosen)
}

func (w *weighing) addMoment(moment int, users []int32) error {
	vectors, err := w.towers.EmbedUsers(users, w.moments[moment])
	if err != nil {
		return err
	}
	if err := w.advance(moment); err != nil {
		return err
	}
	later, dim := w.countLater(), w.towers.Dim
	var p pass
	for some := range slices.Chunk(users, groupUsers) {
		g := w.drawGroup(some, widePoolSize, w.random)
		p.forward(w.network, &g.inputs)
		for row, e := range g.examples {
			terms := make([][2]float32, len(e.candidates))
			for i, c := range e.candidates {
				item := int(g.itemIDs[c.item])
				terms[i] = [2]float32{DotProduct(vectors[:dim], w.towers.Items[item*dim:]), float32(later[item])}
			}
			for list := range listKinds {
				if candidates := e.listOf(list); candidates != nil {
					scores := slices.Clone(p.scoreCandidates(row, list, candidates))
					w.trials[list] = append(w.trials[list], trial{some[row], candidates, scores, terms})
				}
			}
			vectors = vectors[dim:]
		}
	}
	return nil
}

// countLater returns the logarithm of each item's targets among the training users.
func (w *weighing) countLater() []float64 {
	counts := make([]float64, len(w.firstMS))
	var targets []int32
	all := w.data.Whole()
	for q := range usersFrom(all, all.Meta().HeldoutUsers, 1) {
		targets = w.appendTargets(targets[:0], &q, w.counts.atMS)
		for _, item := range targets {
			counts[item]++
		}
	}
	for item, count := range counts {
		counts[item] = math.Log(.3 + count)
	}
	return counts
}

// trial is an example with the network's scores, and with the cosine and the later popularity.
type trial struct {
	user       int32
	candidates []candidate
	scores     []float64
	terms      [][2]float32
}

type trials []trial

func (all trials) countUsers() int {
	users := map[int32]bool{}
	for _, t := range all {
		users[t.user] = true
	}
	return len(users)
}

// chooseWeight returns the best weight of the cosine, drawn towards the default if users are few.
func (all trials) chooseWeight() float64 {
	users := float64(all.countUsers())
	if users < fewestUsers {
		return defaultWeight
	}
	return math.Round(100*(users*all.minimize()+defaultUsers*defaultWeight)/(users+defaultUsers)) / 100
}

// minimize runs a damped Newton's method on the loss, which is convex. It takes only steps that
// lower the loss, so the weight stays finite whatever the towers return.
func (all trials) minimize() float64 {
	at := [2]float64{defaultWeight, 0}
	here, length := all.measureLoss(at), 1.0
	for range 40 {
		g, h := here.slope, here.curvature
		move := (h[0][1]*g[1] - h[1][1]*g[0]) / (h[0][0]*h[1][1] - h[0][1]*h[1][0])
		move = min(max(at[0]+move, 0), maxWeight) - at[0]
		next := [2]float64{at[0] + length*move, at[1] - length*(g[1]+h[1][0]*move)/h[1][1]}
		if !(math.Hypot(next[0]-at[0], next[1]-at[1]) > .005) {
			break
		}
		if there := all.measureLoss(next); there.loss < here.loss {
			at, here, length = next, there, min(1, 2*length)
		} else {
			length /= 4
		}
	}
	return at[0]
}

// parabola approximates the loss near some weights of the two terms.
type parabola struct {
	loss      float64
	slope     [2]float64
	curvature [2][2]float64 // the covariance of the terms among the negatives
}

func (all trials) measureLoss(weights [2]float64) parabola {
	p := parabola{curvature: [2][2]float64{{1e-6, 0}, {0, 1e-6}}}
	var slopes []float64
	for _, t := range all {
		slopes = slopes[:0]
		for i, score := range t.scores {
			slopes = append(slopes, score+weights[0]*float64(t.terms[i][0])+weights[1]*float64(t.terms[i][1]))
		}
		p.loss += differentiate(t.candidates, slopes)
		p.addTrial(t.terms, slopes)
	}
	return p
}

func (p *parabola) addTrial(terms [][2]float32, slopes []float64) {
	sums, mass := [2]float64{}, negligible
	for i, slope := range slopes {
		share := max(0, slope) // targets have negative slopes
		mass += share
		for j, x := range terms[i] {
			p.slope[j] += slope * float64(x)
			sums[j] += share * float64(x)
			p.curvature[j][0] += share * float64(x) * float64(terms[i][0])
			p.curvature[j][1] += share * float64(x) * float64(terms[i][1])
		}
	}
	for j, sum := range sums {
		p.curvature[j][0] -= sum * sums[0] / mass
		p.curvature[j][1] -= sum * sums[1] / mass
	}
}
