package scoring

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"gonum.org/v1/gonum/floats"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/recommender/scoring/internal/cholesky"
)

const (
	momentUsers  = 500
	widePoolSize = 1024
)

// Towers has the embeddings of a model.
type Towers struct {
	Dim   int
	Items []float32
	// EmbedUsers embeds users of the data set with their actions up to a time.
	EmbedUsers func(users []int32, atMS int64) ([]float32, error)
}

// WeighTowers measures what a model's towers add to the network of a data set. It uses held-out
// users before the cut, whom neither the towers nor the item vectors have seen. The towers do know
// from other users what became popular after a moment. So the fit has the unforeseen part of that
// popularity as a further term, which takes the credit for it and is then dropped.
func WeighTowers(ctx context.Context, d *dataset.Dataset, n *Network, towers Towers) (TowerWeights, error) {
	w := &weighing{timeline: newTimeline(d, n.Types), network: n, towers: towers, random: rand.New(rand.NewPCG(1, 2))}
	weights, err := w.fitWeights(ctx)
	if err != nil {
		return TowerWeights{}, fmt.Errorf("weigh the towers: %w", err)
	}
	return weights, ctx.Err()
}

func (w *weighing) fitWeights(ctx context.Context) (TowerWeights, error) {
	byMoment, _ := w.listUsers(0, w.data.Meta().HeldoutUsers)
	moments := w.chooseMoments(byMoment)
	var active []int32
	for i, moment := range moments {
		progress.Report(ctx, "weighing the towers: moments", i, len(moments))
		users := takeEvenly(byMoment[moment], min(momentUsers, len(byMoment[moment])))
		if err := w.addMoment(moment, users); err != nil {
			return TowerWeights{}, err
		}
		active = append(active, users...)
	}

	progress.Report(ctx, "weighing the towers", 0, 0)
	all := w.trials[allItems].chooseBlend()
	newOnly := w.trials[newItems].chooseBlend()
	weights := TowerWeights{All: all[personalPart], NewOnly: newOnly[personalPart], Users: w.trials[allItems].countUsers()}
	if weights.Users < fewestUsers {
		active = w.listUsersWithHistory() // the level of untouched items needs no targets
	}
	if len(active) == 0 {
		return weights, nil
	}

	// The mean user drifts with time, so the score gets the mean at the cut.
	slices.Sort(active)
	active = slices.Compact(takeEvenly(active, min(momentUsers, len(active))))
	vectors, err := w.towers.EmbedUsers(active, w.endMS)
	if err != nil {
		return TowerWeights{}, err
	}
	weights.Mix = &Mix{
		Counts:        [listKinds]float64{all[countsPart], newOnly[countsPart]},
		Related:       &[listKinds]float64{all[relatedPart], newOnly[relatedPart]},
		Common:        [listKinds]float64{all[commonPart], newOnly[commonPart]},
		UntouchedGain: 1,
		MeanUser:      averageVectors(vectors, w.towers.Dim),
	}
	return weights, w.weighUntouched(weights, active, vectors)
}

type weighing struct {
	*timeline
	network *Network
	towers  Towers
	random  *rand.Rand
	trials  [listKinds]trials
	// popularity is, for each trial of new items, the foreseen popularity by candidate.item.
	popularity [][]float32
}

func (w *weighing) listUsersWithHistory() (users []int32) {
	for u := 0; u < w.data.Users() && len(users) < momentUsers; u++ {
		if q := w.data.User(u); q.Past(w.endMS+1) > 0 {
			users = append(users, int32(u))
		}
	}
	return users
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
	dim := w.towers.Dim
	meanUser := averageVectors(vectors, dim)
	later := w.countLater()
	var p pass
	for some := range slices.Chunk(users, groupUsers) {
		g := w.drawGroup(some, widePoolSize, w.random)
		p.forward(w.network, &g.inputs)
		foreseen, err := w.foreseePopularity(g, &p, later)
		if err != nil {
			return err
		}
		products := w.multiplyGroup(g, slices.Concat(meanUser, vectors[:len(some)*dim]))
		common := products[0]
		vectors = vectors[len(some)*dim:]

		for row, e := range g.examples {
			shared := make([][partCount]float32, len(e.candidates)) // by both kinds of list
			for i, c := range e.candidates {
				item := int(g.itemIDs[c.item])
				shared[i][personalPart] = float32(products[1+row][c.item] - common[c.item])
				shared[i][commonPart] = float32(common[c.item])
				shared[i][surprisePart] = float32(later[item]) - foreseen[c.item]
			}
			for list := range listKinds {
				candidates := e.listOf(list)
				if candidates == nil {
					continue
				}
				parts := slices.Clone(shared[:len(candidates)])
				gates := p.gatesOf(row, list)
				for i, score := range p.scoreCandidates(row, list, candidates) {
					related := scoreRelated(&gates, candidates[i].related)
					parts[i][countsPart] = float32(score - related)
					parts[i][relatedPart] = float32(related)
				}
				w.trials[list] = append(w.trials[list], trial{some[row], candidates, parts})
				if list == newItems {
					w.popularity = append(w.popularity, foreseen)
				}
			}
		}
	}
	return nil
}

// multiplyGroup returns the products of each of some vectors with the items of a group.
func (w *weighing) multiplyGroup(g *group, vectors []float32) [][]float64 {
	dim := w.towers.Dim
	embeddings := make([]float32, 0, len(g.itemIDs)*dim)
	for _, item := range g.itemIDs {
		embeddings = append(embeddings, w.towers.Items[int(item)*dim:][:dim]...)
	}
	products := make([][]float64, len(vectors)/dim)
	for i := range products {
		products[i] = make([]float64, len(g.itemIDs))
	}
	NewColumns(embeddings, dim).Multiply(vectors, products)
	return products
}

// foreseePopularity returns how much of the later popularity of a group's items was to be expected,
// by a ridge regression on their features and trends. Only the rest is hindsight. If the fit had
// all of the later popularity as a term, that term would take the counts' credit too.
func (w *weighing) foreseePopularity(g *group, p *pass, later []float64) ([]float32, error) {
	const width = 1 + itemFeatures + trendColumns
	rows := make([][width]float64, len(g.itemIDs))
	gram := make([]float64, width*width)
	weights := make([]float64, width) // first the right side of the equations
	for row, item := range g.itemIDs {
		x := append(rows[row][:0], 1)
		for k := range itemFeatures {
			x = append(x, *p.trends.in.at(row, k))
		}
		for k := range trendColumns {
			x = append(x, *p.trends.out.at(row, k))
		}
		importance := max(1, widePoolSize*(w.chances[item+1]-w.chances[item]))
		for j := range x {
			floats.AddScaled(gram[j*width:][:width], importance*x[j], x)
		}
		floats.AddScaled(weights, importance*later[item], x)
	}
	for j := range width {
		gram[j*width+j]++
	}
	factor, err := cholesky.Factorize(gram, width)
	if err != nil {
		return nil, fmt.Errorf("foresee the popularity: %w", err)
	}
	factor.Solve(weights)
	foreseen := make([]float32, len(rows))
	for row := range rows {
		foreseen[row] = float32(floats.Dot(rows[row][:], weights))
	}
	return foreseen, nil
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
