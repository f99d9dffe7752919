package debugging

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/internal/stats"
	"github.com/ringleader-dev/ringleader/worker/training"
)

const (
	// maxOmitted is the largest shard whose examples are left out in turn. The cost grows with the
	// square of their number.
	maxOmitted = 4096
	// minExcess is how far a shard's loss must exceed the usual one, relatively, to need a culprit.
	minExcess = 0.5
	// minExplained is the part of that excess for which the leading examples must account.
	minExplained = 0.25
)

// omitExamples ranks examples that depend on their batch, by leaving each one out.
func (t *trainer) omitExamples(ctx context.Context, shard Shard, x *Explanation) error {
	if len(x.Examples) > maxOmitted {
		x.RankingNote += fmt.Sprintf("; leaving each one out takes too long with more than %d", maxOmitted)
		return nil
	}
	progress.Report(ctx, "leaving out each example", 0, 0)
	omissions, err := t.OmitExamples(ctx, shard.Shard)
	if training.IsJobError(err) {
		x.RankingNote += "; they cannot be left out: " + err.Error()
		return nil
	} else if err != nil {
		return err
	}
	x.rankByOmission(shard, omissions)
	return nil
}

// rankByOmission orders x.Examples by how far the shard's loss falls without each. If that order
// could mislead, it keeps the order of the batch, and says why.
func (x *Explanation) rankByOmission(shard Shard, o training.Omissions) {
	if len(o.Without) != len(x.Examples) {
		x.RankingNote += "; the shard has different examples when it is read again"
		return
	}
	for i, loss := range o.Without {
		x.Examples[i].LossWithout = new(Number(loss))
	}
	ranked := slices.Clone(x.Examples)
	slices.SortStableFunc(ranked, func(a, b Example) int { return cmp.Compare(a.LossWithout.severity(), b.LossWithout.severity()) })
	if doubt := x.doubtOmissions(shard, o, ranked); doubt != "" {
		x.RankingNote += "; " + doubt
		return
	}
	x.Examples = ranked
	x.Ranking = rankingApproximate
	x.RankingNote = fmt.Sprintf("the examples depend on their batch, so they are ranked by the shard's loss without each; "+
		"with all of them it is %s (dropout layers are off)", new(Number(o.Whole[0])))
}

// doubtOmissions returns why a ranking by omission cannot be trusted, or "".
func (x *Explanation) doubtOmissions(shard Shard, o training.Omissions, ranked []Example) string {
	first := ranked[0]
	last := ranked[len(ranked)-1]
	failsWhole := new(Number(o.Whole[0])).isNonFinite()
	switch {
	case first.LossWithout.isNonFinite():
		return "the shard has no finite loss whichever one is left out"
	case failsWhole && shard.isBroken() && ranked[len(ranked)/2].LossWithout.isNonFinite():
		return ""
	case failsWhole || shard.isBroken():
		return "leaving out single examples does not show why the shard fails"
	case *first.LossWithout == *last.LossWithout:
		return "the shard has the same loss whichever one is left out"
	}
	// A fall within the noise is credible only if the example's own loss confirms it.
	fall := o.Whole[0] - float64(*first.LossWithout)
	noise := slices.Max(o.Whole) - slices.Min(o.Whole)
	isWorstAlone := !slices.ContainsFunc(ranked[1:], func(e Example) bool { return e.Loss.severity() >= first.Loss.severity() })
	if fall <= 2*noise && !isWorstAlone {
		return "leaving one out lowers the shard's loss no more than different random numbers do"
	}
	if x.UsualLoss == nil || shard.Loss == nil {
		return ""
	}
	// Two bad rows can hide each other, if either is enough to spoil the batch's statistics.
	excess := float64(*shard.Loss - *x.UsualLoss)
	isHigh := excess > minExcess*math.Abs(float64(*x.UsualLoss))
	if isHigh && max(fall, sumOutstandingFalls(o)) < minExplained*excess {
		return "the shard's loss stays high whichever one is left out, so look for several bad examples, or at earlier steps"
	}
	return ""
}

// sumOutstandingFalls adds up the falls of the shard's loss that stand out from the others.
func sumOutstandingFalls(o training.Omissions) (sum float64) {
	losses := slices.DeleteFunc(slices.Clone(o.Without), func(loss float64) bool { return new(Number(loss)).isNonFinite() })
	median := stats.Median(losses)
	distances := make([]float64, len(losses))
	for i, loss := range losses {
		distances[i] = math.Abs(loss - median)
	}
	limit := median - noiseFactor*stats.Median(distances)
	for _, loss := range losses {
		if loss < limit {
			sum += o.Whole[0] - loss
		}
	}
	return sum
}
