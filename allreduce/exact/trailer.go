package exact

import (
	"fmt"
	"math"
	"math/bits"
	"time"

	"github.com/ringleader-dev/ringleader"
)

// Flag is a request that any member may raise. All members read the same counts, and act after the
// same step.
type Flag int

// Flags.
const (
	FlagRegroup    Flag = iota // leave the generation, because a new one follows
	FlagPause                  // checkpoint, then leave
	FlagCancel                 // leave
	FlagDrain                  // this member wants to leave
	FlagCheckpoint             // checkpoint after this step
	flagCount
)

// lossFractionBits is the scale of losses in the trailer. It is coarser than the scale of
// gradients, because a loss is a sum over a shard's users.
const lossFractionBits = 32

// Lanes with a fixed index. After them come lanes for NaN by shard, overflow by shard, sum by
// bucket, digest by rank, and pace by rank.
const (
	// 1 from each member, so that a missing trailer, or one that is summed twice, is noticed
	laneMembers = iota
	laneSeal    // minus the sum of all other lanes, mod 2^64
	laneUsers
	laneValidUsers
	laneTokens
	laneLoss
	laneLedger
	laneFlags
	laneShards = laneFlags + int(flagCount)
)

// Trailer has int64 lanes that are summed with a step's gradient, mod 2^64.
//
// Each member fills in a trailer for its own shards and seals it. After the lanes of all members
// are summed, in any order, every member checks and reads the same totals. Setters remember a wrong
// index, and Seal returns the error. One goroutine uses a trailer at a time.
type Trailer struct {
	ranks, shards, buckets int

	lanes []int64
	err   error
}

// NewTrailer returns a trailer of zeros, for a number of members, of the job's shards, and of the
// gradient's buckets.
func NewTrailer(ranks, shards, buckets int) *Trailer {
	t := &Trailer{ranks: max(ranks, 0), shards: max(shards, 0), buckets: max(buckets, 0)}
	if ranks < 1 || shards < 1 || shards > MaxShards || buckets < 0 {
		t.addError("trailer of %d ranks, %d shards, %d buckets: want at least 1, 1..%d, at least 0",
			ranks, shards, MaxShards, buckets)
	}
	t.lanes = make([]int64, laneShards+2*t.shards+t.buckets+2*t.ranks)
	return t
}

// Reset sets all lanes to zero, for the next step.
func (t *Trailer) Reset() { clear(t.lanes) }

// Lanes returns the memory of the lanes, which the ring sums in place.
func (t *Trailer) Lanes() []int64 { return t.lanes }

func (t *Trailer) addError(format string, args ...any) {
	if t.err == nil {
		t.err = fmt.Errorf(format, args...)
	}
}

// laneAt returns lane i of a group of n lanes that begins at base. For a wrong index it remembers
// an error and returns a lane outside of the trailer.
func (t *Trailer) laneAt(what string, base, i, n int) *int64 {
	if i < 0 || i >= n {
		t.addError("trailer %s %d: want 0..%d", what, i, n-1)
		return new(int64)
	}
	return &t.lanes[base+i]
}

func (t *Trailer) nanLane(s ringleader.Shard) *int64 {
	return t.laneAt("shard", laneShards, int(s), t.shards)
}

func (t *Trailer) overflowLane(s ringleader.Shard) *int64 {
	return t.laneAt("shard", laneShards+t.shards, int(s), t.shards)
}

func (t *Trailer) bucketLane(b int) *int64 {
	return t.laneAt("bucket", laneShards+2*t.shards, b, t.buckets)
}

func (t *Trailer) digestLane(r ringleader.Rank) *int64 {
	return t.laneAt("rank", laneShards+2*t.shards+t.buckets, int(r), t.ranks)
}

func (t *Trailer) paceLane(r ringleader.Rank) *int64 {
	return t.laneAt("rank", laneShards+2*t.shards+t.buckets+t.ranks, int(r), t.ranks)
}

// SetPace records the mean time that a member needs for a shard. It is only reported.
func (t *Trailer) SetPace(r ringleader.Rank, d time.Duration) { *t.paceLane(r) = d.Microseconds() }

// paceMark is a bit of a pace's lane. Pace ignores it: the factor 1000
// shifts it out.
const paceMark = 1 << 62

// SetMark records that a member has training.Model.Marked. Call it after SetPace.
func (t *Trailer) SetMark(r ringleader.Rank) { *t.paceLane(r) |= paceMark }

// SetDistance records where a member has found the next one (allreduce.Distance). It uses the lane
// of the pace, so it is for trailers outside of steps.
func (t *Trailer) SetDistance(r ringleader.Rank, distance int64) { *t.paceLane(r) = distance }

// revisionBits is the width of the counter of each revision. A gang has at most MaxShards members.
const revisionBits = 64 - FractionBits

// OfferRevision records that the member knows the first n revisions of the gang's protocol. The
// lane of the users counts the members for each revision, so this method is for the same trailers
// as SetDistance.
func (t *Trailer) OfferRevision(n int) {
	if n > 64/revisionBits {
		t.addError("trailer revision %d: want at most %d", n, 64/revisionBits)
	}
	for i := range n {
		t.lanes[laneUsers] |= 1 << (i * revisionBits)
	}
}

// AddUsers adds to the number of users of this step.
func (t *Trailer) AddUsers(n int64) { t.lanes[laneUsers] += n }

// AddValidUsers adds to the number of users of this step that have targets.
func (t *Trailer) AddValidUsers(n int64) { t.lanes[laneValidUsers] += n }

// AddTokens adds to the number of tokens of this step.
func (t *Trailer) AddTokens(n int64) { t.lanes[laneTokens] += n }

// AddLoss adds a shard's summed loss, rounded to 2^-lossFractionBits. If the loss is NaN or out of
// range, AddLoss marks the shard instead. Call it once for a shard and step.
func (t *Trailer) AddLoss(s ringleader.Shard, loss float64) {
	limit := math.Ldexp(1, 63-lossFractionBits-bits.Len(uint(max(t.shards, 1)-1)))
	switch {
	case math.IsNaN(loss):
		*t.nanLane(s) += markLoss
	case math.Abs(loss) >= limit:
		*t.overflowLane(s) += markLoss
	default:
		t.lanes[laneLoss] += int64(math.RoundToEven(loss * (1 << lossFractionBits)))
	}
}

// AddLedger adds the hashes of the trained users, mod 2^64.
func (t *Trailer) AddLedger(sum uint64) { t.lanes[laneLedger] += int64(sum) }

// A mark is the value of a shard's lane for NaN or overflow. Only one member computes a shard, so
// the sum over members is the value of this member. The low half is 1 + the index of the first
// tensor with a wrong value, or 0 if all gradients are right. The bit above it is set if the loss
// is wrong.
const (
	markLoss   = 1 << 32
	markTensor = markLoss - 1
	// the value of a shard without gradient, in its lane for NaN
	markFailed = markTensor
)

// MarkNaN records that a shard's gradient has a NaN, and the index of the first tensor with one, in
// canonical order. Call it once for a shard.
func (t *Trailer) MarkNaN(s ringleader.Shard, tensor int) { t.markShard(t.nanLane(s), tensor) }

// MarkOverflow records that a shard's gradient has a value out of range (see Limit), and the first
// tensor with one. Call it once for a shard.
func (t *Trailer) MarkOverflow(s ringleader.Shard, tensor int) {
	t.markShard(t.overflowLane(s), tensor)
}

// MarkFailed records that a shard has no gradient, because the job itself failed in it. Call it
// once for a shard, in the place of the other methods with results of the shard.
func (t *Trailer) MarkFailed(s ringleader.Shard) { *t.nanLane(s) += markFailed }

func (t *Trailer) markShard(lane *int64, tensor int) {
	if tensor < 0 || tensor >= markFailed-1 {
		t.addError("trailer tensor %d: want 0..%d", tensor, markFailed-2)
		return
	}
	*lane += int64(tensor) + 1
}

// Raise raises a flag.
func (t *Trailer) Raise(f Flag) { *t.laneAt("flag", laneFlags, int(f), int(flagCount))++ }

// SetBucketSum records SumInt64 of the member's integers of a bucket, before the ring sums them.
func (t *Trailer) SetBucketSum(b int, sum int64) { *t.bucketLane(b) = sum }

// SetDigest records the digest of the member's own state. A member sets only its own rank.
func (t *Trailer) SetDigest(r ringleader.Rank, d ringleader.Digest) { *t.digestLane(r) = int64(d) }

// Seal completes the member's trailer. Call it last, once. It returns the first error of a setter
// since NewTrailer.
func (t *Trailer) Seal() error {
	if t.err != nil {
		return t.err
	}
	t.lanes[laneMembers] = 1
	t.lanes[laneSeal] = 0
	t.lanes[laneSeal] = -SumInt64(t.lanes)
	return nil
}
