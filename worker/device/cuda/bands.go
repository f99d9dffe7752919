//go:build cuda

package cuda

import (
	"slices"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// The limits of a chunk decide the bits of the gradients, so they are the same on every GPU.
const (
	maxChunkRows = 1024
	// With a large pool, a chunk ends at maxChunkScores, but not before it has minChunkRows.
	maxChunkScores, minChunkRows = 1 << 24, 128
	// maxForeignPositives limits the positives besides those of the chunk's first row. All rows
	// score them, although each needs only its own.
	maxForeignPositives = 2048
	// Columns are padded to a multiple of this, so that chunks share a few aligned shapes.
	columnMultiple = 64
)

// bandWords is the size of Band in kernels/loss.cu: a row's segment, its first positive, the number
// of its positives, and the column of the first.
const bandWords = 4

// chunk is the rows that the loss scores at a time. Its fields are ranges of the lists of bands.
type chunk struct {
	rows, positives, heads span
	pairs                  int // of a row and one of its own positives
}

type span struct{ lo, hi int }

func (s span) size() int                     { return s.hi - s.lo }
func (s span) of(list device.I32) device.I32 { return list.Slice(s.lo, s.hi) }

// bands divides the tokens that have positives, the rows, into chunks. The columns of a chunk are
// the pool and its own positives. The lane keeps the lists' memory from call to call.
type bands struct {
	chunks []chunk
	pool   int // its columns, with padding

	token, band []int32 // by row
	// item has the item of each column, or -1 for padding: first those of the pool, then the
	// positives of each chunk.
	item []int32
	// The positives of a chunk that are one item form a list: see loss_scatter.
	heads, next []int32
	following   []int32 // by item, while lists are linked: 1 + its next positive, or 0
}

// divide derives the chunks from validated arguments.
func (b *bands) divide(a *device.AllAction, positive []int32) {
	b.chunks, b.token, b.band, b.item, b.heads = b.chunks[:0], b.token[:0], b.band[:0], b.item[:0], b.heads[:0]
	b.following = append(b.following[:0], make([]int32, a.Items.Rows)...)
	for n := range a.Pool {
		b.item = append(b.item, int32(n))
	}
	b.pool = roundUp(a.Pool, 4)
	b.padItems(b.pool)
	c := b.beginChunk()
	for s := range a.Seg.Count() {
		listed := int32(0) // the segment's positives before this need no further column
		for m := a.Seg.Host[s]; m < a.Seg.Host[s+1]; m++ {
			lo, hi := a.Lo[m], a.Hi[m]
			if lo == hi {
				continue
			}
			if b.isFull(&c, int(hi-max(lo, listed))) {
				b.endChunk(c)
				c, listed = b.beginChunk(), 0
			}
			b.item, listed = append(b.item, positive[max(lo, listed):hi]...), hi
			column := int32(b.pool+len(b.item)-c.positives.lo) - (hi - lo)
			b.token, b.band = append(b.token, m), append(b.band, int32(s), lo, hi-lo, column)
			c.pairs += int(hi - lo)
		}
	}
	if c.pairs > 0 {
		b.endChunk(c)
	}
}

func (b *bands) beginChunk() chunk {
	return chunk{rows: span{lo: len(b.token)}, positives: span{lo: len(b.item)}, heads: span{lo: len(b.heads)}}
}

// isFull reports whether the open chunk has no room for a row that adds some positives.
func (b *bands) isFull(c *chunk, added int) bool {
	rows, positives := len(b.token)-c.rows.lo, len(b.item)-c.positives.lo+added
	if rows == 0 {
		return false
	}
	ofFirstRow := int(b.band[bandWords*c.rows.lo+2])
	return rows == maxChunkRows || positives-ofFirstRow > maxForeignPositives ||
		rows >= minChunkRows && (rows+1)*(b.pool+positives) > maxChunkScores
}

// endChunk pads the chunk's columns, and links its positives by item, in increasing order.
func (b *bands) endChunk(c chunk) {
	items := b.item[c.positives.lo:]
	b.padItems(c.positives.lo + roundUp(b.pool+len(items), columnMultiple) - b.pool)
	for j, item := range slices.Backward(items) {
		b.next[c.positives.lo+j], b.following[item] = b.following[item]-1, int32(j+1)
	}
	for j, item := range items {
		if b.following[item] != 0 {
			b.heads, b.following[item] = append(b.heads, int32(j)), 0
		}
	}
	c.rows.hi, c.positives.hi, c.heads.hi = len(b.token), len(b.item), len(b.heads)
	b.chunks = append(b.chunks, c)
}

// padItems gives item and next n elements.
func (b *bands) padItems(n int) {
	for len(b.item) < n {
		b.item = append(b.item, -1)
	}
	b.next = slices.Grow(b.next, max(n-len(b.next), 0))[:n]
}
