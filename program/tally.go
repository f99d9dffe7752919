package program

import (
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/ringleader-dev/ringleader/internal/hostmemory"
	"github.com/ringleader-dev/ringleader/training"
)

// tally is the memory in which a process keeps account of its shards while it adds them to words.
// step/words.py has the same layout.
type tally struct {
	memory hostmemory.Shared
	*tallyHeader
	totals          []int64 // see training.Words, like the next two
	exponents, seen []int8

	noticed int64 // finished, at the last call of hasAdvanced
}

type tallyHeader struct {
	finished atomic.Int64 // shards of the present request
	longest  atomic.Int64 // nanoseconds of the longest shard so far
	stopped  atomic.Int64 // not 0: the process shall begin no further shard
}

// newTally returns a tally for a sum with these numbers of blocks and buckets.
func newTally(blocks, buckets int) (*tally, error) {
	header := int(unsafe.Sizeof(tallyHeader{}))
	memory, err := hostmemory.NewShared(header + 8*buckets + 2*blocks)
	if err != nil {
		return nil, err
	}
	at := func(offset int) unsafe.Pointer { return unsafe.Pointer(&memory.Bytes[offset]) }
	bytes := unsafe.Slice((*int8)(at(header+8*buckets)), 2*blocks)
	return &tally{
		memory: memory, tallyHeader: (*tallyHeader)(at(0)), totals: unsafe.Slice((*int64)(at(header)), buckets),
		exponents: bytes[:blocks], seen: bytes[blocks:],
	}, nil
}

// begin prepares a request that adds to sum.
func (t *tally) begin(sum training.Words) {
	t.finished.Store(0)
	t.stopped.Store(0)
	t.noticed = 0
	copy(t.totals, sum.Totals)
	copy(t.exponents, sum.Exponents)
	copy(t.seen, sum.Seen)
}

// hasAdvanced tells whether a shard has ended since the last call. t may be nil.
func (t *tally) hasAdvanced() bool {
	if t == nil {
		return false
	}
	before := t.noticed
	t.noticed = t.finished.Load()
	return t.noticed != before
}

// findPresent returns the place of the shard that the process computes, among n. The program's
// code can write to the tally.
func (t *tally) findPresent(n int) int { return int(min(max(t.finished.Load(), 0), int64(n-1))) }

func (t *tally) longestShard() time.Duration { return time.Duration(t.longest.Load()) }

// close releases the memory. t may be nil.
func (t *tally) close() {
	if t != nil {
		_ = t.memory.Close() // fails only for memory that is not mapped
	}
}
