package engine

import (
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// Numbers of the sums that carry no gradient. Numbers from FirstFreeBucket on are free for sums of
// the engine's user.
const (
	positionsBucket = 1<<30 + iota - 6
	lengthsBucket
	extrasBucket
	statisticsBucket
	failureBucket
	outlierBucket
	trailerBucket
	exponentBucket
	FirstFreeBucket
)

// Numbers of the operations that only models with tables or a joint loss have. A gather takes two.
const (
	encodedBucket = positionsBucket - 5
	resultsBucket = positionsBucket - 3
	jointBucket   = positionsBucket - 1
)

// validationBucket and the next number are those of a validation.
const validationBucket = positionsBucket - 7

// orderBucket is the number of an agreement on the order of buckets.
const orderBucket = positionsBucket - 8

// BucketElements returns how many of a gradient's n elements are summed over members at a time, if
// an element travels as wordBytes bytes. Buckets are small enough that the first travel while the
// last are computed, and large enough (2 MiB) to use the whole bandwidth. Buckets are whole blocks
// of exponents. The size does not change a bit of an exact sum.
func BucketElements(n, wordBytes int) int {
	return min(max(exact.Blocks(n/16)*exact.BlockElements, 2<<20/wordBytes), 1<<20)
}

// bucket is the elements lo..hi-1 of a gradient.
type bucket struct{ number, lo, hi int }

// cutBuckets cuts n elements into buckets of the given size, in the order in which the model's
// spans complete them. All members get the same result.
func cutBuckets(n, size int, spans []training.Span) (buckets []bucket) {
	for _, b := range newCompletion(n, size).add(spans...) {
		buckets = append(buckets, bucket{b, b * size, min((b+1)*size, n)})
	}
	return buckets
}

// joinBuckets joins the bucket at index first with those after it, as long as they are its
// neighbours in memory and it has fewer than elements. The joined buckets travel as one. end is the
// index of the next bucket.
func joinBuckets(buckets []bucket, first, elements int) (joined bucket, end int) {
	joined = buckets[first]
	for end = first + 1; end < len(buckets) && joined.hi-joined.lo < elements; end++ {
		switch b := buckets[end]; {
		case b.lo == joined.hi:
			joined.hi = b.hi
		case b.hi == joined.lo:
			joined.lo = b.lo
		default:
			return joined, end
		}
	}
	return joined, end
}
