package scoring

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"sort"
	"time"

	"golang.org/x/sync/errgroup"
	"gonum.org/v1/gonum/floats"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/progress"
)

// FitVersion changes whenever FitNetwork or WeighTowers give other results. Caches depend on it.
const FitVersion = 4

const (
	fewestUsers            = 20      // from whom anything is learned
	fewestSteps, mostSteps = 60, 250 // in between, a step for each usersAStep users
	usersAStep             = 4
	epochs                 = 2.5
	batchGroups            = 8
	poolSize               = 160

	learningRate = .02
	warmupSteps  = 5
	beta1, beta2 = .8, .98
	weightDecay  = .01
	// slotPenalty pulls the slots' weights towards 0, with the force of so many examples. Without
	// it, Adam would take full steps on the slightest evidence about a rare type.
	slotPenalty = 1
	// markRate speeds up the weights of marks. A few of them must be able to undo what all units
	// of ownNet make of an earlier action, as when an item is removed from the cart.
	markRate = 4
)

const fixedWeights = "the score falls back to fixed weights for popularity, related items and repeats"

// FitNetwork fits the network of the learned score to the targets of d's training users, and reads
// no action after the cut. All users of d and of d.Whole() must be loaded. The result does not
// depend on threads; 0 means one for each CPU. If the log allows no fit, the network has fixed
// weights and a note.
func FitNetwork(ctx context.Context, d *dataset.Dataset, threads int) (*Network, error) {
	f := &fit{threads: cmp.Or(threads, runtime.GOMAXPROCS(0)), rate: learningRate}
	return f.run(ctx, d)
}

type fit struct {
	threads   int
	rate      float64
	passes    [batchGroups]pass
	gradients [batchGroups][]float64
}

func (f *fit) run(ctx context.Context, d *dataset.Dataset) (*Network, error) {
	progress.Report(ctx, "fitting the score: counting", 0, 0)
	t := newTimeline(d, chooseTypes(d, findEnd(d)))
	n, err := f.fitOrFallBack(ctx, t)
	if err != nil {
		return nil, fmt.Errorf("fit the score: %w", err)
	}
	n.Debuts = t.measureDebuts()
	if n.LeaveOut = t.leaveOut; n.LeaveOut {
		n.Notes = append(n.Notes, "no user returns to an item before the cut, so the score ranks the items of a user's history last")
	}
	return n, nil
}

func (f *fit) fitOrFallBack(ctx context.Context, t *timeline) (*Network, error) {
	fixed, random := newFixedNetwork(t.scale, t.counts.types), rand.New(rand.NewPCG(1, 1))
	users, distinct := t.listUsers(t.data.Meta().HeldoutUsers, t.data.Users())
	if distinct < fewestUsers {
		fixed.Notes = []string{fixedWeights + ": " + t.explainShortage(distinct)}
		return fixed, nil
	}
	steps := min(max(distinct/usersAStep, fewestSteps), mostSteps)
	groups, err := t.drawGroups(ctx, users, int(float64(steps)/epochs)*batchGroups, random)
	if err != nil {
		return nil, err
	}
	n := newRandomNetwork(t.scale, t.counts.types, random)
	n.measureFeatures(groups)
	before := f.computeBatch(n, groups)
	if err := f.descend(ctx, n, groups, steps); err != nil {
		return nil, err
	}
	// On a log without any pattern, the loss may rise a little.
	if after := f.computeBatch(n, groups); n.Check() != nil || !(after <= 1.1*before) {
		fixed.Notes = []string{fixedWeights + ": the fit diverged"}
		return fixed, nil
	}
	t.lowerDeadEnds(n, groups)
	if t.isShort || t.endMS-t.moments[0] < dayMS {
		n.Notes = []string{fmt.Sprintf("the log before the cut is short, so the score falls back to predicting the next %.4g hours",
			float64(t.windowMS)/hourMS)}
	}
	return n, nil
}

// explainShortage says why only a number of training users can be examples.
func (t *timeline) explainShortage(examples int) string {
	var spans []int64 // of the users who have enough actions, from these to their last positive
	for q := range usersFrom(t.data, t.data.Meta().HeldoutUsers, 1) {
		var spanMS int64
		for i := range positivesOf(&q, t.positive, fewestActions, t.endMS) {
			spanMS = q.TimeMS[i] - q.TimeMS[fewestActions-1]
		}
		if spanMS > 0 {
			spans = append(spans, spanMS)
		}
	}
	if len(spans) < fewestUsers || len(t.moments) == 0 {
		return fmt.Sprintf("%d training users have %d actions and a later positive before the cut; want %d",
			len(spans), fewestActions, fewestUsers)
	}

	slices.Sort(spans)
	medianMS := spans[len(spans)/2]
	gapMS := t.moments[1] - t.moments[0]
	text := fmt.Sprintf("the fit replays the log at %d moments, %.3g hours apart, and only %d training users have %d actions before "+
		"a moment and, in the %.4g hours after it, a positive on an item that was known by then; want %d",
		momentCount, float64(gapMS)/hourMS, examples, fewestActions, float64(t.windowMS)/hourMS, fewestUsers)
	if medianMS < gapMS {
		text += fmt.Sprintf(". Most users leave within %v of these actions; if they are sessions, import with a --user that lasts longer",
			time.Duration(medianMS)*time.Millisecond)
	}
	return text
}

// drawGroups draws moments by their number of users, and prefers recent ones.
func (t *timeline) drawGroups(ctx context.Context, users [][]int32, count int, random *rand.Rand) ([]*group, error) {
	sums, sum := make([]float64, len(users)), 0.0
	for i, ms := range t.moments {
		sum += float64(len(users[i])) * math.Exp2(float64(ms-t.endMS)/float64(4*t.windowMS))
		sums[i] = sum
	}
	places, groups := make([][]int, len(users)), make([]*group, count)
	for place := range groups {
		moment := sort.SearchFloat64s(sums, sum*(1-random.Float64()))
		places[moment] = append(places[moment], place)
	}
	for moment, all := range users {
		if progress.Report(ctx, "fitting the score: moments", moment+1, len(users)); len(places[moment]) == 0 {
			continue
		}
		if err := cmp.Or(t.advance(moment), ctx.Err()); err != nil {
			return nil, err
		}
		for _, place := range places[moment] {
			some := make([]int32, min(groupUsers, len(all)))
			for i := range some {
				some[i] = all[random.IntN(len(all))]
			}
			groups[place] = t.drawGroup(some, poolSize, random)
		}
	}
	return groups, nil
}

// measureFeatures sets the means and limits, so that the network never extrapolates to a user
// unlike any example. The counts of items stay unlimited, or the most popular ones would tie.
func (n *Network) measureFeatures(groups []*group) {
	n.Lows, n.Highs = slices.Repeat([]float64{unlimited}, allFeatures), make([]float64, allFeatures)
	var counts [allFeatures]float64
	add := func(features []float32, first, width int) {
		for i, feature := range features {
			k, x := first+i%width, float64(feature)
			n.Means[k], n.Lows[k], n.Highs[k] = n.Means[k]+x, min(n.Lows[k], x), max(n.Highs[k], x)
			counts[k]++
		}
	}
	for _, g := range groups {
		for row, x := range g.pairs {
			if x.hasCore {
				add(g.own[row*ownFeatures:][:ownFeatures], 0, ownFeatures)
			}
		}
		add(g.items, firstItemFeature, itemFeatures)
		add(g.users, firstUserFeature, userFeatures)
	}
	for k, count := range counts {
		n.Means[k], n.Lows[k] = float64(float32(n.Means[k]/max(1, count))), min(n.Lows[k], n.Highs[k])
	}
	for k := firstItemFeature; k < firstItemFeature+scales; k++ {
		n.Lows[k], n.Highs[k] = 0, unlimited
	}
}

// computeBatch returns the mean loss of the first groups, and leaves its gradient in
// f.gradients[0]. It adds the groups in their order.
func (f *fit) computeBatch(n *Network, groups []*group) float64 {
	var losses [batchGroups]float64
	var running errgroup.Group
	running.SetLimit(f.threads)
	for i := range batchGroups {
		running.Go(func() error {
			f.gradients[i] = make([]float64, len(n.Params))
			losses[i] = f.passes[i].computeLoss(n, groups[i], f.gradients[i])
			return nil
		})
	}
	_ = running.Wait() // no function fails
	for i := 1; i < batchGroups; i++ {
		floats.Add(f.gradients[0], f.gradients[i])
		losses[0] += losses[i]
	}
	floats.Scale(1.0/(batchGroups*groupUsers), f.gradients[0])
	return losses[0] / (batchGroups * groupUsers)
}

// descend runs AdamW with a cosine schedule. Parameters keep the precision of their file.
func (f *fit) descend(ctx context.Context, n *Network, groups []*group, steps int) error {
	means, squares := make([]float64, len(n.Params)), make([]float64, len(n.Params))
	unseen1, unseen2 := 1.0, 1.0
	firstMarkWeight := n.Types.markLayer().first
	for step := 0; step < steps && ctx.Err() == nil; step++ {
		progress.Report(ctx, "fitting the score: steps", step+1, steps)
		f.computeBatch(n, groups[step*batchGroups%len(groups):])
		for i := n.Types.slotLine().first; i < len(n.Params); i++ {
			f.gradients[0][i] += slotPenalty * n.Params[i] / float64(len(groups)*groupUsers)
		}
		rate := f.rate * min(float64(step+1)/warmupSteps, (1+math.Cos(math.Pi*float64(step)/float64(steps)))/2)
		unseen1, unseen2 = unseen1*beta1, unseen2*beta2
		for i, g := range f.gradients[0] {
			means[i], squares[i] = beta1*means[i]+(1-beta1)*g, beta2*squares[i]+(1-beta2)*g*g
			move := means[i] / (1 - unseen1) / (math.Sqrt(squares[i]/(1-unseen2)) + 1e-8)
			if i >= firstMarkWeight {
				move *= markRate
			}
			n.Params[i] = float64(float32(n.Params[i] - rate*(move+weightDecay*n.Params[i])))
		}
	}
	return ctx.Err()
}
