package model

import (
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// targets are the items that each token of a batch predicts. Buffers are reused.
type targets struct {
	item   []int32   // of all tokens
	lo, hi []int32   // the targets of token m are item[lo[m]:hi[m]]
	weight []float32 // of each target of token m
}

// chooseItems sets the targets that the objective gives to each token, and their weights. It
// returns the number of users that have targets.
func (t *targets) chooseItems(b *dataset.Batch, m *Model) (users int) {
	t.findBands(b, m.horizon)
	loss := &m.what.Loss
	if s, sampled := samplings[loss.Objective]; sampled {
		s.positions = loss.Positions
		t.sampleItems(b, s, &draws{key: counter.Key(m.what.Seed, counter.Label, uint64(b.Step), uint64(b.Shard))})
	} else {
		t.item = append(t.item[:0], b.PosItem...)
	}
	t.weight = slices.Grow(t.weight[:0], len(t.lo))[:len(t.lo)]
	for u := range b.User {
		users += btoi(t.weighUser(b.Offset[u], b.Offset[u+1], loss, m.what.Model.Window))
	}
	return users
}

// findBands finds the positives that lie within each token's horizon. If there are none, lo is the
// first later positive. Times are in order within a user, so both ends of the band only move
// forward.
func (t *targets) findBands(b *dataset.Batch, horizon int64) {
	n := len(b.Item)
	t.lo, t.hi = slices.Grow(t.lo[:0], n)[:n], slices.Grow(t.hi[:0], n)[:n]
	for u := range b.User {
		end := b.PosOffset[u+1]
		lo, hi := b.PosOffset[u], b.PosOffset[u]
		for m := b.Offset[u]; m < b.Offset[u+1]; m++ {
			now := b.TimeMS[m]
			for lo < end && b.PosTimeMS[lo] <= now {
				lo++ // an action is not its own target
			}
			for hi = max(hi, lo); hi < end && b.PosTimeMS[hi] <= now+horizon; {
				hi++
			}
			t.lo[m], t.hi[m] = lo, hi
		}
	}
}

// weighUser sets the weights of the tokens from..to-1 of a user. The weights of all targets add up
// to 1; with weights tokens, to the share of the window's positions that have targets. It returns
// false if there are no targets.
//
// With newest_weight equal, the newest token has half of the weight and the other tokens the other
// half. If only one side has targets, it has the whole weight.
func (t *targets) weighUser(from, to int32, loss *recspec.Loss, window int) bool {
	newest := max(from, to-1)
	older, last := t.countTargets(from, newest), t.countTargets(newest, to)
	all, total := targetCount{older.tokens + last.tokens, older.pairs + last.pairs}, 1.
	if loss.Weights == weightsTokens {
		total = float64(all.tokens) / float64(window)
	}
	if loss.NewestWeight == newestEqual && older.tokens > 0 && last.tokens > 0 {
		t.spreadWeight(from, newest, total/2, older, loss.Weights)
		t.spreadWeight(newest, to, total/2, last, loss.Weights)
		return true
	}
	t.spreadWeight(from, to, total, all, loss.Weights)
	return all.tokens > 0
}

// targetCount is a number of tokens that have targets, and of pairs of a token and a target.
type targetCount struct{ tokens, pairs int }

func (t *targets) countTargets(from, to int32) (c targetCount) {
	for m := from; m < to; m++ {
		n := int(t.hi[m] - t.lo[m])
		c.pairs += n
		c.tokens += btoi(n > 0)
	}
	return c
}

// spreadWeight divides total among the targets of the tokens from..to-1, which c counts.
func (t *targets) spreadWeight(from, to int32, total float64, c targetCount, weights string) {
	for m := from; m < to; m++ {
		n := int(t.hi[m] - t.lo[m])
		switch {
		case n == 0:
			t.weight[m] = 0
		case weights == weightsPairs:
			t.weight[m] = float32(total / float64(c.pairs))
		default:
			t.weight[m] = float32(total / (float64(c.tokens) * float64(n)))
		}
	}
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}
