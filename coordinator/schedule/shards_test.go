package schedule

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// countMoves returns how many shards have another owner in after than in before, and checks that
// after has each shard once and that the counts of its members differ by at most one.
func countMoves(t *testing.T, shards int, before, after map[string][]int32) (moves int) {
	t.Helper()
	owner := map[int32]string{}
	for id, assigned := range before {
		for _, shard := range assigned {
			owner[shard] = id
		}
	}
	seen := make([]bool, shards)
	for id, assigned := range after {
		if n, each := len(assigned), shards/len(after); n < each || n > each+1 || n > each && shards%len(after) == 0 {
			t.Fatalf("%s has %d of %d shards in a gang of %d", id, n, shards, len(after))
		}
		if !slices.IsSorted(assigned) {
			t.Fatalf("the shards of %s are not in order: %v", id, assigned)
		}
		for _, shard := range assigned {
			if seen[shard] {
				t.Fatalf("shard %d is assigned twice", shard)
			}
			seen[shard] = true
			if owner[shard] != id {
				moves++
			}
		}
	}
	if i := slices.Index(seen, false); i >= 0 {
		t.Fatalf("shard %d is not assigned", i)
	}
	return moves
}

// leastMoves tries all ways to divide the shards evenly among the members of after, and returns the
// smallest number of shards that move.
func leastMoves(shards int, before map[string][]int32, after []string) int {
	owner := make([]string, shards)
	for id, assigned := range before {
		for _, shard := range assigned {
			owner[shard] = id
		}
	}
	counts, least := make([]int, len(after)), shards
	var try func(shard, moves int)
	try = func(shard, moves int) {
		if moves >= least {
			return
		}
		if shard == shards {
			if slices.Max(counts)-slices.Min(counts) <= 1 {
				least = moves
			}
			return
		}
		for r, id := range after {
			if counts[r]++; counts[r] <= (shards+len(after)-1)/len(after) {
				if id == owner[shard] {
					try(shard+1, moves)
				} else {
					try(shard+1, moves+1)
				}
			}
			counts[r]--
		}
	}
	try(0, 0)
	return least
}

// gangWorld is a job whose gang changes without faults, checkpoints and time.
type gangWorld struct {
	*reconciler
	job *logpb.Job
}

func newGangWorld(shards int) *gangWorld {
	return &gangWorld{&reconciler{cluster: &cluster{v: View{Workers: map[string]Worker{}}}, out: Decision{Prepares: map[string]Preparation{}}},
		&logpb.Job{Id: "j", Demand: &logpb.Demand{Shards: int32(shards), MaxWorkers: int32(shards)}}}
}

// regroup makes the workers the job's gang and returns their shards.
func (w *gangWorld) regroup(ids []string) map[string][]int32 {
	g, assignments := &logpb.Generation{}, map[string][]int32{}
	for r, shards := range w.assignShards(w.job, ids) {
		g.Members = append(g.Members, &logpb.Member{WorkerId: ids[r], Shards: shards})
		assignments[ids[r]] = shards
	}
	w.job.Generations = append(w.job.Generations, g)
	return assignments
}

// TestShardsMoveLittle changes small gangs at random, and compares with all ways to divide the
// shards.
func TestShardsMoveLittle(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 3))
		shards := 4 + r.IntN(5)
		w := newGangWorld(shards)
		var before map[string][]int32
		for change := range 12 {
			var ids []string
			for _, i := range r.Perm(6)[:1+r.IntN(4)] {
				ids = append(ids, fmt.Sprintf("w%d", i))
			}
			after := w.regroup(ids)
			if moves, least := countMoves(t, shards, before, after), leastMoves(shards, before, ids); moves != least {
				t.Fatalf("seed %d, change %d: %d shards move, %d would do\nbefore %v\nafter %v", seed, change, moves, least, before, after)
			}
			before = after
		}
	}
}

// TestShardsOfLargeGang lets workers of a large gang join, die and return.
func TestShardsOfLargeGang(t *testing.T) {
	const shards, size = 4096, 512
	var ids []string
	for i := range size {
		ids = append(ids, fmt.Sprintf("w%03d", i))
	}
	w := newGangWorld(shards)
	first := w.regroup(ids)
	without := w.regroup(slices.Delete(slices.Clone(ids), 100, 101))
	if moves := countMoves(t, shards, first, without); moves != shards/size {
		t.Errorf("a death moves %d shards, want the %d of the dead worker", moves, shards/size)
	}
	again := w.regroup(slices.Concat(ids[:100], ids[101:], ids[100:101]))
	if moves := countMoves(t, shards, without, again); moves != shards/size {
		t.Errorf("a join moves %d shards, want %d", moves, shards/size)
	}
	if !slices.Equal(again["w100"], first["w100"]) {
		t.Errorf("a worker that returns gets shards %v, and had %v before", again["w100"], first["w100"])
	}
}

// TestJoinersGetPreparedShards prepares three workers at once, which then join one after the other.
// Almost all shards that they get must be prepared.
func TestJoinersGetPreparedShards(t *testing.T) {
	const shards = 96
	w := newGangWorld(shards)
	ids, joiners := []string{"a", "b", "c"}, []string{"x", "y", "z"}
	w.regroup(ids)
	w.prepareWorkers(w.job, nil, joiners, nil)
	for id, p := range w.out.Prepares {
		w.v.Workers[id] = Worker{Prepared: p.Job, PreparedShards: p.Shards}
	}
	for _, id := range joiners {
		ids = append(ids, id)
		assigned, prepared, found := w.regroup(ids)[id], w.v.Workers[id].PreparedShards, 0
		for _, shard := range prepared {
			if slices.Contains(assigned, shard) {
				found++
			}
		}
		if want := shards / 6; len(prepared) != want || found < want-1 {
			t.Errorf("%s prepares shards %v, want %d, and gets %v", id, prepared, want, assigned)
		}
	}
}

// TestSparesPrepareShardsOfMembers checks that spares of a full gang prepare the shards of
// different members.
func TestSparesPrepareShardsOfMembers(t *testing.T) {
	w := newGangWorld(3)
	assignments := w.regroup([]string{"a", "b", "c"})
	w.prepareWorkers(w.job, nil, nil, []string{"x", "y"})
	for spare, member := range map[string]string{"x": "a", "y": "b"} {
		if got := w.out.Prepares[spare]; !slices.Equal(got.Shards, assignments[member]) {
			t.Errorf("%s prepares %v, want the shards %v of %s", spare, got.Shards, assignments[member], member)
		}
	}
}

func BenchmarkAssignShards(b *testing.B) {
	var ids []string
	for i := range 4096 {
		ids = append(ids, fmt.Sprintf("w%04d", i))
	}
	w := newGangWorld(4096)
	w.regroup(ids[:4000])
	for b.Loop() {
		w.assignShards(w.job, ids[96:])
	}
}
