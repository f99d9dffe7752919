package model

import (
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/counter"
)

// sampling is an objective that draws targets at random.
type sampling struct {
	newest bool // only the newest token has targets
	// next: targets are the positives of the next time that has any, however far ahead. Otherwise
	// targets are the positives within the horizon.
	next      bool
	labels    int // the most targets of a token, all different
	positions int // random tokens of a user that get targets; 0 means all
}

// maxLabels is PinnerFormer's limit for all_action.
const maxLabels = 32

// samplings are the objectives except for dense_all_action_exact.
var samplings = map[string]sampling{
	objectiveNext:      {newest: true, next: true, labels: 1},
	objectiveSASRec:    {next: true, labels: 1},
	objectiveAllAction: {newest: true, labels: maxLabels},
	objectiveDense:     {labels: 1},
}

// sampleItems draws targets from the tokens' bands. It draws for one user after the other: first
// the tokens that get targets, then the targets, both in order of time.
func (t *targets) sampleItems(b *dataset.Batch, s sampling, d *draws) {
	t.item = t.item[:0]
	for u := range b.User {
		from, to := b.Offset[u], b.Offset[u+1]
		t.limitBands(b, s, u)
		t.samplePositions(from, to, s.positions, d)
		for m := from; m < to; m++ {
			lo, hi := t.lo[m], t.hi[m]
			t.lo[m] = int32(len(t.item))
			c := choice{pick: s.labels, from: int(hi - lo)}
			for j := lo; j < hi; j++ {
				if c.pickNext(d) {
					t.item = append(t.item, b.PosItem[j])
				}
			}
			t.hi[m] = int32(len(t.item))
		}
	}
}

// limitBands changes the bands of user u's tokens to the positives that the objective may draw.
func (t *targets) limitBands(b *dataset.Batch, s sampling, u int) {
	to, end := b.Offset[u+1], b.PosOffset[u+1]
	for m := b.Offset[u]; m < to; m++ {
		if s.next {
			t.hi[m] = t.lo[m]
			for t.hi[m] < end && b.PosTimeMS[t.hi[m]] == b.PosTimeMS[t.lo[m]] {
				t.hi[m]++
			}
		}
		if s.newest && m < to-1 {
			t.hi[m] = t.lo[m]
		}
	}
}

// samplePositions draws the given number of tokens from those with a band, and empties the bands of
// the others.
func (t *targets) samplePositions(from, to int32, positions int, d *draws) {
	if positions == 0 {
		return
	}
	c := choice{pick: positions, from: t.countTargets(from, to).tokens}
	for m := from; m < to; m++ {
		if t.hi[m] > t.lo[m] && !c.pickNext(d) {
			t.hi[m] = t.lo[m]
		}
	}
}

// draws are the random numbers of a shard's targets. i is the index of the next one.
type draws struct{ key, i uint64 }

// drawBelow draws a number from 0 to n-1.
func (d *draws) drawBelow(n int) int {
	x := counter.Below(d.key, d.i, n)
	d.i++
	return x
}

// choice picks a number of elements from a sequence, and every set of that size is equally likely:
// it picks the next element with probability pick/from, where both are what remains. It draws
// nothing if all or none of the remaining elements are picked.
type choice struct{ pick, from int }

// pickNext tells whether the next element is picked.
func (c *choice) pickNext(d *draws) bool {
	picked := c.pick >= c.from || c.pick > 0 && d.drawBelow(c.from) < c.pick
	c.from--
	c.pick -= btoi(picked)
	return picked
}
