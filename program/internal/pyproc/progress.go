package pyproc

import (
	"os"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/ringleader-dev/ringleader/internal/hostmemory"
)

// Progress is the shared memory in which a process counts its shards during an AddShardsRequest.
// step/words.py has the same layout.
type Progress struct {
	Totals          []int64 // see training.Words, like the next two
	Exponents, Seen []int8

	memory   hostmemory.Shared
	counters *progressCounters
	noticed  int64 // finished shards, at the last call of hasAdvanced
}

type progressCounters struct {
	finished atomic.Int64 // shards of the present request
	longest  atomic.Int64 // nanoseconds of the longest shard so far
	stopped  atomic.Int64 // not 0: the process shall begin no further shard
}

// NewProgress returns the memory for an accumulator with these numbers of blocks and buckets.
func NewProgress(blocks, buckets int) (*Progress, error) {
	header := int(unsafe.Sizeof(progressCounters{}))
	memory, err := hostmemory.NewShared(header + 8*buckets + 2*blocks)
	if err != nil {
		return nil, err
	}
	at := func(offset int) unsafe.Pointer { return unsafe.Pointer(&memory.Bytes[offset]) }
	bytes := unsafe.Slice((*int8)(at(header+8*buckets)), 2*blocks)
	return &Progress{
		memory: memory, counters: (*progressCounters)(at(0)), Totals: unsafe.Slice((*int64)(at(header)), buckets),
		Exponents: bytes[:blocks], Seen: bytes[blocks:],
	}, nil
}

// File returns the file that a request passes to the process.
func (p *Progress) File() *os.File { return p.memory.File }

// Reset prepares the counters for the next request.
func (p *Progress) Reset() {
	p.counters.finished.Store(0)
	p.counters.stopped.Store(0)
	p.noticed = 0
}

// Stop tells the process to begin no further shard. Any goroutine may call it.
func (p *Progress) Stop() { p.counters.stopped.Store(1) }

// PresentShard returns the place of the shard that the process computes, among n. It does not trust
// the counter, to which the program's code can write.
func (p *Progress) PresentShard(n int) int {
	return int(min(max(p.counters.finished.Load(), 0), int64(n-1)))
}

// LongestShard returns how long the longest shard so far has taken.
func (p *Progress) LongestShard() time.Duration { return time.Duration(p.counters.longest.Load()) }

// hasAdvanced tells whether a shard has ended since the last call. p may be nil.
func (p *Progress) hasAdvanced() bool {
	if p == nil {
		return false
	}
	before := p.noticed
	p.noticed = p.counters.finished.Load()
	return p.noticed != before
}

// Close releases the memory. p may be nil.
func (p *Progress) Close() {
	if p != nil {
		_ = p.memory.Close() // fails only for memory that is not mapped
	}
}
