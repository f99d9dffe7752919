package debugging

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/worker/engine"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// examineStep gives x the shards, tensors and examples of the coming step. asked is Question.Shard.
func (t *trainer) examineStep(ctx context.Context, asked *ringleader.Shard, x *Explanation) error {
	var sum gradientSum
	isWhole := true
	err := t.ExamineShards(ctx, t.group, t.work.Shards, func(e engine.ExaminedShard) error {
		shard := Shard{Shard: e.Shard, Examples: e.Examples, Count: e.Count, Loss: meanOf(e.Loss, e.Count)}
		if e.Failure != nil {
			shard.Error = e.Failure.Error()
			isWhole = false
		} else {
			norm, err := sum.addShard(e)
			if err != nil {
				return err
			}
			// With a joint loss, a shard has no count of its own.
			shard.GradientNorm = meanOf(norm, cmp.Or(e.Count, e.Examples))
		}
		if int(e.Shard) < len(t.work.Shards) {
			x.Shards = append(x.Shards, shard)
		}
		progress.Report(ctx, "examining shards", len(x.Shards), len(t.work.Shards))
		return nil
	})
	if err != nil {
		return err
	}
	if isWhole {
		x.Tensors = sum.rankTensors()
	}
	candidates := slices.DeleteFunc(slices.Clone(x.Shards), func(s Shard) bool { return asked != nil && s.Shard != *asked })
	if len(candidates) == 0 {
		return t.examineJointFailure(ctx, asked, x)
	}
	worst := slices.MaxFunc(candidates, compareShards)
	x.Shard = &worst.Shard

	// A backward pass for each example is needed only if the losses cannot show the culprit.
	backward := worst.isBroken() && !worst.Loss.isNonFinite()
	examples, err := t.ExamineExamples(ctx, worst.Shard, backward)
	if training.IsJobError(err) {
		x.RankingNote = "the examples cannot be read: " + err.Error()
		return nil
	} else if err != nil {
		return err
	}
	x.rankExamples(worst, examples)
	switch {
	case x.Ranking != rankingNone:
	case t.source.Model().Joint:
		x.RankingNote = jointNote
	case len(examples) > 1:
		return t.omitExamples(ctx, worst, x)
	}
	return nil
}

const jointNote = "with joint_loss, an example has no loss of its own"

// examineJointFailure lists the shards of a step whose joint loss has failed, so that none has a
// result. It chooses the first shard with an example whose encoding fails.
func (t *trainer) examineJointFailure(ctx context.Context, asked *ringleader.Shard, x *Explanation) error {
	x.Shards = nil
	examplesOf := map[ringleader.Shard][]training.Example{}
	for _, s := range t.work.Shards {
		examples, err := t.ExamineExamples(ctx, s, false)
		if err != nil && !training.IsJobError(err) {
			return err
		}
		shard := Shard{Shard: s, Examples: len(examples)}
		if err != nil {
			shard.Error = err.Error()
		}
		for _, e := range examples {
			shard.Error = cmp.Or(shard.Error, e.Error)
		}
		examplesOf[s] = examples
		x.Shards = append(x.Shards, shard)
	}
	chosen := slices.MaxFunc(x.Shards, compareShards)
	if asked != nil {
		chosen = x.Shards[*asked]
	}
	x.Shard = &chosen.Shard
	x.rankExamples(chosen, examplesOf[chosen.Shard])
	if x.Ranking == rankingNone {
		x.RankingNote = jointNote + ", and the cause may lie in any shard; --shard lists the others"
	}
	return nil
}

func (s Shard) isBroken() bool {
	return s.Error != "" || s.Loss.isNonFinite() || s.GradientNorm.isNonFinite()
}

func (e Example) isBroken() bool { return e.Error != "" || e.Loss.isNonFinite() || e.NonFiniteGradient }

// compareShards orders the worse shard last.
func compareShards(a, b Shard) int {
	return cmp.Or(
		compareFlags(a.isBroken(), b.isBroken()),
		cmp.Compare(a.Loss.severity(), b.Loss.severity()),
		cmp.Compare(a.GradientNorm.severity(), b.GradientNorm.severity()),
	)
}

// compareFlags orders true last.
func compareFlags(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// sumTolerance is the relative error up to which the examples' losses add up to their shard's.
const sumTolerance = 1e-3

// rankExamples gives x the examples of a shard, and ranks them if their own losses account for the
// shard's. Otherwise it says why they do not.
func (x *Explanation) rankExamples(shard Shard, examples []training.Example) {
	var total, magnitude float64
	var count, broken, raised int
	for _, e := range examples {
		example := Example{Loss: meanOf(e.Loss, e.Count), Count: e.Count, NonFiniteGradient: e.BadGradient, Error: e.Error}
		switch {
		case e.Key != "":
			example.Key = e.Key
		case e.Part == "":
			example.Index = &e.Index
		default:
			example.Part = e.Part
			example.Row = &e.Index
		}
		x.Examples = append(x.Examples, example)
		if e.Error != "" {
			raised++
		}
		if example.isBroken() {
			broken++
		} else if e.Count > 0 {
			total += e.Loss
			magnitude += math.Abs(e.Loss)
			count += e.Count
		}
	}
	isUniform := !slices.ContainsFunc(x.Examples, func(e Example) bool { return e.Loss.severity() != x.Examples[0].Loss.severity() })
	x.Ranking = rankingNone
	switch {
	case len(examples) == 0:
		x.RankingNote = "the shard has no examples in this step"
	case raised == len(examples):
		x.RankingNote = "the loss fails for every single example: " + examples[0].Error
	case shard.isBroken() && broken == len(examples) && broken > 1:
		x.RankingNote = "no example gives finite numbers, so look at the weights, and at earlier steps"
	case shard.isBroken() && broken > 0:
		x.Ranking = rankingExact
	case broken == 0 && !shard.isBroken() && shard.Loss != nil && count > 0 &&
		math.Abs(total-float64(*shard.Loss)*float64(count)) <= sumTolerance*magnitude:
		x.Ranking = rankingExact
	case isUniform:
		x.RankingNote = "all examples have the same loss when they are alone, as with in-batch negatives"
	case shard.isBroken():
		x.RankingNote = "the shard fails, but none of its examples fails alone"
	default:
		x.RankingNote = fmt.Sprintf("the examples' mean loss is %s one by one, but %s as a batch, as happens with dropout or batch normalization",
			meanOf(total, count), shard.Loss)
	}
	if x.Ranking == rankingNone {
		return
	}
	slices.SortStableFunc(x.Examples, func(a, b Example) int {
		return cmp.Or(
			compareFlags(b.isBroken(), a.isBroken()),
			cmp.Compare(b.Loss.severity(), a.Loss.severity()),
		)
	})
}
