package allreduce

import (
	"hash/crc32"
	"unsafe"

	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// Number lists the element types of sums.
type Number interface {
	int64 | int32 | int16 | int8 | float32
}

// combine merges the elements src of another member into dst. Both have the same length.
type combine[T Number] func(dst, src []T)

func sizeOf[T Number]() int { var z T; return int(unsafe.Sizeof(z)) }

// checksums are those of a chunk that somebody checks: of the received payload, and of the chunk's
// new content, which is sent in the next hop.
type checksums struct{ received, next bool }

// combinePayload merges the elements of a payload into dst, which has the same number of elements.
// It returns the wanted CRC32C of the payload and of the new content of dst.
func combinePayload[T Number](dst []T, p Payload, into combine[T], want checksums) (sum, result uint32) {
	size := sizeOf[T]()
	var cut [8]byte // an element that is split between two blocks
	held := 0
	put := func(n int, src []byte) {
		combineBytes(dst[:n], src, into)
		if want.next {
			result = crc32.Update(result, castagnoli, littleendian.Bytes(dst[:n]))
		}
		dst = dst[n:]
	}
	for part := range p.cacheBlocks() {
		if want.received {
			sum = crc32.Update(sum, castagnoli, part)
		}
		if held > 0 {
			n := copy(cut[held:size], part)
			held, part = held+n, part[n:]
			if held < size {
				continue
			}
			put(1, cut[:size])
		}
		n := len(part) / size
		put(n, part[:n*size])
		held = copy(cut[:], part[n*size:])
	}
	return sum, result
}

// copyPayload copies a payload to dst, which has the same length, unless it is there already. It
// returns the CRC32C of the payload if it is wanted.
func copyPayload(dst []byte, p Payload, want checksums) (sum uint32) {
	there := len(p) == 1 && unsafe.SliceData(p[0]) == unsafe.SliceData(dst)
	for part := range p.cacheBlocks() {
		if want.received || want.next {
			sum = crc32.Update(sum, castagnoli, part)
		}
		if !there {
			dst = dst[copy(dst, part):]
		}
	}
	return sum
}

// combineBytes merges the elements encoded in src into dst. It reads src directly if src is
// aligned, and otherwise copies it to a small buffer first. src encodes len(dst) elements.
func combineBytes[T Number](dst []T, src []byte, into combine[T]) {
	size := sizeOf[T]()
	if uintptr(unsafe.Pointer(unsafe.SliceData(src)))%uintptr(size) == 0 {
		into(dst, unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(src))), len(src)/size))
		return
	}
	var part [512]T
	for len(dst) > 0 {
		n := copy(littleendian.Bytes(part[:]), src) / size
		into(dst[:n], part[:n])
		dst, src = dst[n:], src[n*size:]
	}
}

// maxElements keeps the larger of two elements.
func maxElements(dst, src []int8) {
	dst = dst[:len(src)]
	for i, v := range src {
		dst[i] = max(dst[i], v)
	}
}

// layout divides n elements into one segment for each member, and each segment into chunks. The
// sizes of two segments differ by at most one element.
type layout struct {
	n, members, chunk int // n and chunk are numbers of elements
}

// minSplitBytes is the smallest chunk for which newLayout cuts a segment. The frames of smaller
// chunks would cost more than idle links.
const minSplitBytes = 64 << 10

// longSegment is the size in bytes of a segment that travels longer than the latency of a link: 168
// microseconds at 25 Gbit/s. TestScale simulates rings with it.
const longSegment = 512 << 10

// newLayout divides n elements of the given size in bytes. It cuts a segment into at least two
// chunks unless it is short. A member then forwards the first chunk while it receives the second,
// and no link stands idle.
func newLayout(cfg Config, n, size int) layout {
	p := layout{n: n, members: cfg.Size, chunk: cfg.ChunkBytes / size}
	longest := (n + cfg.Size - 1) / cfg.Size
	p.chunk = min(p.chunk, max((longest+1)/2, minSplitBytes/size))
	return p
}

func (p layout) segmentRange(s int) (lo, hi int) {
	// The product s*q cannot overflow, unlike s*p.n/p.members.
	q, r := p.n/p.members, p.n%p.members
	lo = s*q + min(s, r)
	hi = lo + q
	if s < r {
		hi++
	}
	return lo, hi
}

// chunkCount returns the number of chunks of segment s. It is at least 1, so that every hop sends a
// frame even if there are fewer elements than members.
func (p layout) chunkCount(s int) int {
	lo, hi := p.segmentRange(s)
	return max(1, (hi-lo+p.chunk-1)/p.chunk)
}

// chunkRange returns the element range of chunk c of segment s.
func (p layout) chunkRange(s, c int) (lo, hi int) {
	lo, hi = p.segmentRange(s)
	lo += c * p.chunk
	return lo, min(lo+p.chunk, hi)
}
