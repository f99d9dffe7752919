package dataset

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce/exact"
	"github.com/ringleader-dev/ringleader/internal/counter"
	"github.com/ringleader-dev/ringleader/job"
)

// userOfV1 is a user who trained on a data set of version 1.
type userOfV1 struct {
	user   int32
	hash   uint64 // xxhash64 of the id
	id     string
	tokens int64 // of an average window, times 256
}

// AuditV1 computes the ledger of a run that an earlier version trained on a data set of version 1.
// d is the upgraded data set. That version gave the users to the shards in turn, in the order of
// their tokens, and all shards had epochs of the same length.
func AuditV1(ctx context.Context, d *Dataset, w job.What, steps ringleader.Step) (ledger uint64, err error) {
	s, err := NewSampler(d, w)
	if err != nil {
		return 0, err
	}
	if err := d.LoadAll(ctx); err != nil {
		return 0, err
	}
	shards := make([][]userOfV1, w.Shards)
	for i, u := range s.usersOfV1() {
		shards[i%w.Shards] = append(shards[i%w.Shards], u)
	}
	perEpoch := ringleader.Step((len(shards[0]) + w.UsersPerShard - 1) / w.UsersPerShard)
	for shard, users := range shards {
		for first := ringleader.Step(0); first < steps; first += perEpoch {
			if err := ctx.Err(); err != nil {
				return 0, err
			}
			ledger += s.epochOfV1(users, shard, int64(first/perEpoch), first, steps)
		}
	}
	return ledger, nil
}

// usersOfV1 lists the users who trained, in the order in which the shards got them.
func (s *Sampler) usersOfV1() []userOfV1 {
	var users []userOfV1
	var ends []int32
	for u := s.d.meta.HeldoutUsers; u < s.d.meta.Users; u++ {
		ends = s.findEnds(ends[:0], u)
		if len(ends) == 0 {
			continue
		}
		var tokens int64
		for _, end := range ends {
			tokens += int64(min(int(end)+1, s.w.Model.Window))
		}
		id := s.d.User(u).ID
		users = append(users, userOfV1{int32(u), xxhash.Sum64String(id), id, 256 * tokens / int64(len(ends))})
	}
	slices.SortFunc(users, func(a, b userOfV1) int {
		return cmp.Or(cmp.Compare(a.tokens, b.tokens), cmp.Compare(a.hash, b.hash), strings.Compare(a.id, b.id))
	})
	return users
}

// epochOfV1 returns the ledger of a shard's epoch, which begins at step first, up to the end of the
// run. The shard trains its users in blocks of steps; see shardOrder.
func (s *Sampler) epochOfV1(users []userOfV1, shard int, epoch int64, first, end ringleader.Step) (ledger uint64) {
	perStep := s.w.UsersPerShard
	perm := counter.Perm(counter.Key(s.w.Seed, counter.Order, uint64(epoch), uint64(shard)), len(users))
	var o shardOrder
	for from, until := 0, 0; from*perStep < len(users); from = until {
		_, until = findBlock(from, len(users), perStep)
		o.sizes = o.sizes[:0]
		for _, i := range perm[from*perStep : min(until*perStep, len(users))] {
			last, tokens := o.drawWindow(s, users[i].user, users[i].hash, epoch)
			o.sizes = append(o.sizes, sizedVisit{visit{i, last}, tokens})
		}
		o.dealVisits(perStep)
		for i, v := range o.visits {
			if step := first + ringleader.Step(from+i/perStep); step < end {
				ledger += exact.LedgerHash(users[v.user].hash, step)
			}
		}
	}
	return ledger
}
