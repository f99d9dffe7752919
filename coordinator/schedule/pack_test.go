package schedule

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/state"
)

// TestPlacement compares the machines of jobs that are submitted together with the best of all sets
// of machines. All machines have one host name, and the workers' ids are random.
func TestPlacement(t *testing.T) {
	for seed := range uint64(300) {
		r, w := rand.New(rand.NewPCG(seed, 3)), newWorld(t)
		free, total, machineOf := make([]int, 1+r.IntN(7)), 0, map[string]int{}
		for machine := range free {
			for range 1 + r.IntN(8) {
				id := fmt.Sprint("w", r.Uint32())
				w.runLine(fmt.Sprintf("worker %s host=ubuntu address=10.0.0.%d:%d", id, machine, total))
				machineOf[id], free[machine], total = machine, free[machine]+1, total+1
			}
		}
		for i := 0; total > 0; i++ {
			n := 1 + r.IntN(min(total, 12))
			w.runLine(fmt.Sprintf("submit j%d min=%d max=%d", i, n, n))
			total -= n
		}
		w.scheduleUntilQuiet()
		for j := range w.s.View().Jobs() {
			var ranks []int
			taken, set := make([]int, len(free)), 0
			for _, id := range listIDs(state.Current(j)) {
				ranks, set = append(ranks, machineOf[id]), set|1<<machineOf[id]
				taken[machineOf[id]]++
			}
			got := rateMachines(free, set, len(ranks))
			if !slices.IsSorted(ranks) || got[1] == 0 && slices.Max(taken)*got[0] != len(ranks) {
				t.Fatalf("seed %d: of %v, job %s has ranks on %v", seed, free, j.Id, ranks)
			}
			for other := 1; other < 1<<len(free); other++ {
				if rating := rateMachines(free, other, len(ranks)); rating[2] >= 0 && slices.Compare(rating, got) < 0 {
					t.Fatalf("seed %d: of %v, job %s has %v; the machines %b are better", seed, free, j.Id, taken, other)
				}
			}
			for machine, n := range taken {
				free[machine] -= n
			}
		}
	}
}

// rateMachines returns the number of machines in a set, 0 if n workers can be spread evenly over
// them, and the workers that are left over.
func rateMachines(free []int, set, n int) []int {
	count, sum, least := 0, 0, n
	for machine, room := range free {
		if set>>machine&1 == 1 {
			count, sum, least = count+1, sum+room, min(least, room)
		}
	}
	if n%count == 0 && least >= n/count {
		return []int{count, 0, sum - n}
	}
	return []int{count, 1, sum - n}
}
