package scoring

import (
	"cmp"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

// drawVectors returns unit vectors around 50 centres.
func drawVectors(random *rand.Rand, n, dim int) []float32 {
	all := make([]float32, n*dim)
	for v := range slices.Chunk(all, dim) {
		centre := rand.New(rand.NewPCG(random.Uint64N(50), 0))
		for k := range v {
			v[k] = float32(centre.NormFloat64() + random.NormFloat64()/3)
		}
		for k, length := 0, float32(measureLength(v)); k < dim; k++ {
			v[k] /= length
		}
	}
	return all
}

func openDrawnSearcher(t testing.TB, random *rand.Rand, items, dim int, index bool) *Searcher {
	dev, err := cpu.Open(cpu.Options{})
	if err != nil {
		t.Fatal(err)
	}
	noRows := slices.Repeat([]int32{-1}, items)
	c := &Catalogue{Next: &NextWindow{row: noRows}, Related: &Related{row: noRows}}
	for range items {
		c.Trends = append(c.Trends, math.Log1p(math.Floor(random.ExpFloat64())))
	}
	s, err := NewSearch(t.Context(), SearchOptions{
		Device: dev, Embeddings: drawVectors(random, items, dim), Dim: dim, Catalogue: c, Index: index, IndexTrend: .1,
	})
	if err != nil {
		t.Fatal(err)
	}
	x, err := s.NewSearcher()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		err := x.Close()
		s.Close()
		if err := errors.Join(err, dev.Close()); err != nil {
			t.Error(err)
		}
	})
	return x
}

// sortByScore returns the items of a shortlist, the best first.
func sortByScore(x *Searcher, l Shortlist, trend float64) []int32 {
	scores := make([]float64, len(x.tail))
	for place, item := range l.Items {
		scores[item] = l.Products[place] + trend*x.trendOf(item)
	}
	return slices.SortedFunc(slices.Values(l.Items), func(a, b int32) int { return cmp.Or(cmp.Compare(scores[b], scores[a]), int(a-b)) })
}

// TestSearch compares with sorting all items. A search of all lists is exact, and so is one whose
// filter leaves little in the best lists.
func TestSearch(t *testing.T) {
	const items, dim, count = 12_000, 13, 10
	for _, c := range []struct {
		index          bool
		lists, removed int
		recall         float64
		longest        int
	}{{false, 0, 3, 1, 200}, {true, 0, 3, 1, 1000}, {true, 8, 0, .97, 500}, {true, 1, 2000, 1, items}} {
		random := rand.New(rand.NewPCG(3, 4))
		x := openDrawnSearcher(t, random, items, dim, c.index)
		var queries []Query
		var want [][]int32
		for user := range slices.Chunk(drawVectors(random, 12, dim), dim) {
			trend := []float64{0, .1, 2}[len(queries)%3]
			all := sortByScore(x, x.ListItems(user, x.tail), trend)
			queries = append(queries, Query{User: user, Count: count, Own: all[:c.removed], Trend: trend, Lists: c.lists})
			want = append(want, all[c.removed:][:count])
		}
		lists, err := x.Find(queries)
		if err != nil {
			t.Fatal(err)
		}
		found, longest := 0, 0
		for j, l := range lists {
			longest = max(longest, len(l.Items))
			for _, item := range sortByScore(x, l, queries[j].Trend)[c.removed:][:count] {
				if slices.Contains(want[j], item) {
					found++
				}
			}
		}
		if recall := float64(found) / float64(count*len(queries)); recall < c.recall || longest > c.longest || c.index != (x.Lists() > 0) {
			t.Errorf("%+v: recall %g, shortlists of up to %d items, %d lists", c, recall, longest, x.Lists())
		}
	}
}

// BenchmarkSearch finds the best 50 of 95,000 items, as an evaluation does.
func BenchmarkSearch(b *testing.B) {
	random := rand.New(rand.NewPCG(3, 4))
	x := openDrawnSearcher(b, random, 95_000, 32, false)
	var queries []Query
	for user := range slices.Chunk(drawVectors(random, MaxQueries, 32), 32) {
		queries = append(queries, Query{User: user, Count: 50})
	}
	before := readCPUTime()
	for b.Loop() {
		if _, err := x.Find(queries); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric((readCPUTime()-before).Seconds()*1000/float64(b.N*MaxQueries), "cpu-ms/user")
}

func readCPUTime() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used) // fails only for wrong arguments
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
