package schedule

import (
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// rememberedGenerations is the number of generations in which assignShards looks for earlier shards
// of a joiner. A worker that is restarted misses one or two generations.
const rememberedGenerations = 4

// assignShards returns the shards that each worker gets if these workers form the job's next gang.
// Workers keep the shards that they have in the present gang, because they have opened the data of
// these shards. Joiners get shards whose data they have prepared or had before.
func (k *cluster) assignShards(j *logpb.Job, ids []string) [][]int32 {
	earlier := map[string][]int32{}
	for _, g := range j.Generations[max(0, len(j.Generations)-rememberedGenerations):] {
		for _, m := range g.Members {
			earlier[m.WorkerId] = m.Shards
		}
	}
	present := map[string]bool{}
	for _, m := range state.Current(j).GetMembers() {
		present[m.WorkerId] = true
	}
	assigned, cached := make([][]int32, len(ids)), make([][]int32, len(ids))
	for r, id := range ids {
		w := k.v.Workers[id]
		switch {
		case present[id]:
			assigned[r] = earlier[id]
		case w.PreparedShards != nil && (w.Prepared == j.Id || w.Asked == j.Id):
			cached[r] = w.PreparedShards
		default:
			cached[r] = earlier[id]
		}
	}
	return divideShards(int(j.Demand.Shards), assigned, cached)
}

// divideShards divides the shards among members, whose counts of shards then differ by at most one.
// assigned[r] contains the shards that the member of rank r has now. The number of shards that
// change their member is the smallest possible. cached[r] contains shards that the member should
// get if they must change their member anyway.
func divideShards(shards int, assigned, cached [][]int32) [][]int32 {
	const none = -1
	owner, heir := make([]int, shards), make([]int, shards)
	for shard := range owner {
		owner[shard], heir[shard] = none, none
	}
	for r := range assigned {
		for _, shard := range assigned[r] {
			owner[shard] = r
		}
		for _, shard := range cached[r] {
			heir[shard] = r
		}
	}
	room := roomForShards(shards, assigned)
	giveShard := func(shard, to int) {
		if from := owner[shard]; from != none {
			room[from]++
		}
		owner[shard] = to
		room[to]--
	}
	mustMove := func(shard int) bool { return owner[shard] == none || room[owner[shard]] < 0 }
	for shard, to := range heir {
		if to != none && room[to] > 0 && mustMove(shard) {
			giveShard(shard, to)
		}
	}
	to := 0
	for shard, from := range owner {
		if !mustMove(shard) {
			continue
		}
		for room[to] <= 0 {
			to = (to + 1) % len(room)
		}
		giveShard(shard, to)
		if from != none {
			// Each joiner gets shards of all members. So its shards remain nearly the same if some
			// of the other joiners come later.
			to = (to + 1) % len(room)
		}
	}
	lists := make([][]int32, len(assigned))
	for shard, r := range owner {
		lists[r] = append(lists[r], int32(shard))
	}
	return lists
}

// roomForShards returns how many shards each member still has to get. The number is negative for
// members that have to give shards away. If the shards do not divide evenly, members that have more
// shards now keep one more.
func roomForShards(shards int, assigned [][]int32) []int {
	each, more := shards/len(assigned), shards%len(assigned)
	room := make([]int, len(assigned))
	for r := range assigned {
		room[r] = each - len(assigned[r])
		if room[r] < 0 && more > 0 {
			room[r]++
			more--
		}
	}
	for r := 0; more > 0; r++ {
		if len(assigned[r]) <= each {
			room[r]++
			more--
		}
	}
	return room
}
