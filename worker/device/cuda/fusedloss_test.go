//go:build cuda

package cuda

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// TestLossTasks checks on drawn losses that the tasks cover each score once, that no block reads
// behind the padding, and that each positive is in the list of its item.
func TestLossTasks(t *testing.T) {
	var tasks lossTasks // reused, as by a lane
	for seed := range uint64(100) {
		a, positive := drawBands(rand.New(rand.NewPCG(seed, 0)))
		tasks.divide(a, positive)
		ofRows, ofColumns := slices.Collect(slices.Chunk(tasks.ofRows, taskWords)), slices.Collect(slices.Chunk(tasks.ofColumns, taskWords))
		covers := func(task []int32, lo, hi int32) bool { return task[1] <= lo && hi <= task[2] }
		ofPositives := ofColumns[tasks.parts*ceilDiv(a.Pool, fusedOwn):]
		for r := range tasks.rows {
			lo, hi := tasks.band(r)
			if m := tasks.token[r]; !slices.Equal(tasks.item[lo:hi], positive[a.Lo[m]:a.Hi[m]]) || !covers(ofRows[r/fusedOwn], lo, hi) {
				t.Fatalf("seed %d: row %d misses some of its positives", seed, r)
			}
			for j := int(lo) - tasks.firstPositive; j < int(hi)-tasks.firstPositive; j++ {
				if !covers(ofPositives[j/fusedOwn], int32(r), int32(r+1)) {
					t.Fatalf("seed %d: positive %d misses row %d", seed, j, r)
				}
			}
		}
		scores := 0
		for i, task := range slices.Concat(ofRows, ofColumns) {
			own, streamed := tasks.token, tasks.item
			if i >= len(ofRows) {
				own, streamed = streamed, own
				if int(task[0]) < a.Pool {
					scores += min(fusedOwn, a.Pool-int(task[0])) * int(task[2]-task[1])
				}
			}
			if task[1]%atomRows != 0 || int(task[0])+fusedOwn > len(own) || int(task[1])+roundUp(int(task[2]-task[1]), fusedStep) > len(streamed) {
				t.Fatalf("seed %d: task %v of %d own and %d streamed rows", seed, task, len(own), len(streamed))
			}
		}
		if scores != tasks.rows*a.Pool || tasks.parts > mostPoolParts {
			t.Fatalf("seed %d: %d parts have %d scores of the pool, want %d", seed, tasks.parts, scores, tasks.rows*a.Pool)
		}
		for j, item := range positive {
			list := tasks.list[tasks.starts[item]:tasks.starts[item+1]]
			if !slices.IsSorted(list) || !slices.Contains(list, int32(tasks.parts*tasks.firstPositive+j)) {
				t.Fatalf("seed %d: item %d has the rows %v, without its positive %d", seed, item, list, j)
			}
		}
	}
}
