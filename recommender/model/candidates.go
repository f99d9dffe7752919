package model

import (
	"math/bits"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/ieee"
)

// candidates are the items that the loss scores: the pool of negatives, then the targets that are
// not in the pool. Buffers are reused.
type candidates struct {
	scored   int       // the first items of the pass's list are the candidates
	pool     int       // the first candidates are the pool
	poolBias []float32 // by item of the pool: log of its multiplicity, minus log Q
	target   []int32   // by target: its row in the list
	bias     []float32 // by target: minus log Q
	// by user: a bit for each item of the pool, set if the item is one of the user's positives
	mask []uint32

	counts []int32 // by item of the pool: its multiplicity
}

// collectItems writes the candidates of a batch with the given targets to an empty list.
//
// An item is drawn Q times on average, so weighting it by 1/Q makes the sum over the pool an
// estimate of the sum over the catalogue, without the user's own positives. A target is not drawn:
// logq corrected leaves its score as it is. logq on corrects it like a negative.
func (c *candidates) collectItems(list *itemList, b *dataset.Batch, targets []int32, logQ []float32, mode string) {
	c.addPool(list, b.Negative, logQ, mode)
	c.maskPositives(list, b)
	c.addTargets(list, targets, logQ, mode)
	c.scored = len(list.item)
}

func (c *candidates) addPool(list *itemList, draws []int32, logQ []float32, mode string) {
	c.counts, c.poolBias = c.counts[:0], c.poolBias[:0]
	for _, item := range draws {
		i := list.rowOf(item)
		if int(i) == len(c.counts) {
			c.counts = append(c.counts, 0)
		}
		c.counts[i]++
	}
	c.pool = len(list.item)
	for i, item := range list.item {
		bias := ieee.Log(float64(c.counts[i]))
		if mode != logQOff {
			bias -= float64(logQ[item])
		}
		c.poolBias = append(c.poolBias, float32(bias))
	}
}

func (c *candidates) addTargets(list *itemList, targets []int32, logQ []float32, mode string) {
	c.target, c.bias = c.target[:0], c.bias[:0]
	for _, item := range targets {
		c.target = append(c.target, list.rowOf(item))
		var bias float32
		if mode == logQOn {
			bias = -logQ[item]
		}
		c.bias = append(c.bias, bias)
	}
}

// maskPositives masks each user's own positives in the pool, which is the whole list so far.
func (c *candidates) maskPositives(list *itemList, b *dataset.Batch) {
	words := (c.pool + 31) / 32
	c.mask = slices.Grow(c.mask[:0], len(b.User)*words)[:len(b.User)*words]
	clear(c.mask)
	for u := range b.User {
		mask := c.mask[u*words : (u+1)*words]
		for _, item := range b.OwnItem[b.OwnOffset[u]:b.OwnOffset[u+1]] {
			if i, ok := list.row[item]; ok {
				mask[i/32] |= 1 << (i % 32)
			}
		}
	}
}

// unmaskCrowded drops the mask of each user to whom it leaves less than a share of the draws.
func (c *candidates) unmaskCrowded(draws int, share float64) {
	if share == 0 || c.pool == 0 {
		return
	}
	for mask := range slices.Chunk(c.mask, (c.pool+31)/32) {
		left := draws
		for w, word := range mask {
			for ; word != 0; word &= word - 1 {
				left -= int(c.counts[32*w+bits.TrailingZeros32(word)])
			}
		}
		if float64(left) < share*float64(draws) {
			clear(mask)
		}
	}
}
