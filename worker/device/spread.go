package device

// ParallelFor divides n elements into chunks, calls do for each chunk on the lanes of one device,
// several at a time, and returns when all calls have finished. Chunks begin at multiples of
// ChunkElements. Either all chunks except the last have this length, or one chunk has all n
// elements: a GPU computes an operator on all of its processors. The assignment of chunks to lanes
// varies, so the results of do must not depend on it.
type ParallelFor func(n int, do func(l Lane, lo, hi int))

// ChunkElements is the number of elements of a chunk. A chunk fits into a core's cache, and its
// length is a power of two times the block length of exact.SquaredNorm.
const ChunkElements = 1 << 16

// ChunkCount returns the number of chunks of n elements.
func ChunkCount(n int) int { return (n + ChunkElements - 1) / ChunkElements }

// Threaded is a device whose processors outnumber the shards that it computes at a time.
type Threaded interface {
	// Threads returns the number of lanes that work on the chunks of a vector at the same time.
	Threads() int
}

// Threads returns the number of lanes that should work on the chunks of a vector: at least Lanes.
func Threads(d Device) int {
	if t, ok := As[Threaded](d); ok {
		return max(t.Threads(), d.Lanes())
	}
	return d.Lanes()
}
