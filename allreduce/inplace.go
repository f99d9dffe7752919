package allreduce

import (
	"context"
	"os"
	"unsafe"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/vectoradd"
)

// Region is memory that the next member can map if it runs on the same machine.
type Region struct {
	// File is a file in memory (memfd_create) with the seals F_SEAL_SHRINK and F_SEAL_GROW. It
	// stays open while sums use the region.
	File *os.File
	// Bytes is this process's mapping of the whole file.
	Bytes []byte
}

// Offset returns where part begins in the region, and false unless the region has all of it.
func (r *Region) Offset(part []byte) (offset int, inside bool) {
	at := uintptr(unsafe.Pointer(unsafe.SliceData(part))) - uintptr(unsafe.Pointer(unsafe.SliceData(r.Bytes)))
	return int(at), len(part) <= len(r.Bytes) && at <= uintptr(len(r.Bytes)-len(part))
}

// SumInPlace is like SumLent for data that lies in a region. If the next member can map the region,
// it reads data there: without a copy, and without a checksum. So the caller must verify the sum
// before it uses it, for example with totals (exact.Trailer.CheckBucketSum). Members may mix
// SumInPlace with SumLent, and without levels with all sums of the same type. With a nil region it
// is SumLent.
func SumInPlace[T Number](
	ctx context.Context, g *Group, step ringleader.Step, bucket uint32, data []T, region *Region,
) error {
	return allReduce(ctx, g, step, bucket, data, vectoradd.Add, loan{lent: true, region: region})
}

// loan says how links may use the memory of an operation: see Lent, Region and Narrow of Frame.
type loan struct {
	lent   bool
	region *Region
	narrow bool
}
