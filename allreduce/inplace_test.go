package allreduce_test

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/internal/hostmemory"
)

// newRegions returns a region of n words for each member.
func newRegions[T allreduce.Number](t testing.TB, members, n int) (regions []*allreduce.Region, words [][]T) {
	t.Helper()
	for range members {
		var word T
		shared, err := hostmemory.NewShared(n * int(unsafe.Sizeof(word)))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = shared.Close() })
		regions = append(regions, &allreduce.Region{File: shared.File, Bytes: shared.Bytes})
		words = append(words, unsafe.Slice((*T)(unsafe.Pointer(&shared.Bytes[0])), n))
	}
	return regions, words
}

// TestSumInPlace: members with and without a region get the same sum. When a link is cut, they
// blame one of its ends. A region serves one generation after the other.
func TestSumInPlace(t *testing.T) {
	const members, n = 3, 1001
	w := newGRPCNetOn(t, members, true)
	regions, words := newRegions[int32](t, members, n)
	regions[1] = nil
	sum := func(rg *ring, step ringleader.Step, cut int) []error {
		return rg.each(func(r int, g *allreduce.Group) error {
			if r == cut { // the link that leads to this member
				w.stops[r]()
				return nil
			}
			for i := range words[r] {
				words[r][i] = int32(i*(r+1)) + int32(step)
			}
			if _, err := allreduce.SumThrough(t.Context(), g, step, 0, words[r], regions[r], &allreduce.Window{}); err != nil {
				return err
			}
			return g.Barrier(t.Context(), step)
		})
	}
	train := func(rg *ring) {
		for step := range ringleader.Step(3) {
			noErrors(t, sum(rg, step, -1))
			size, want := len(rg.groups), make([]int32, n)
			for i := range want {
				want[i] = int32(i*size*(size+1)/2 + size*int(step))
			}
			for r := range size {
				if !slices.Equal(words[r], want) {
					t.Fatalf("rank %d of %d has a wrong sum in step %d", r, size, step)
				}
			}
		}
	}
	smallChunks := func(c *allreduce.Config) { c.ChunkBytes = 64 }
	train(w.ring(t, 2, smallChunks))
	rg := w.ring(t, members, smallChunks)
	train(rg)
	for r, err := range sum(rg, 3, 2)[:2] {
		wantCulprit(t, rankName(r), err, 1, 2)
	}
}

// BenchmarkSumInPlace has members of one machine sum the words of the published PinnerFormer: in
// the ring, in one pass as for GPUs, and in one pass with a copy of the sum as for CPUs. It reports
// the CPU seconds of a member.
func BenchmarkSumInPlace(b *testing.B) {
	for _, members := range []int{2, 4, 8} {
		for _, way := range []string{"ring", "pass", "pass+copy"} {
			b.Run(fmt.Sprintf("exact32/%d/%s", members, way), func(b *testing.B) { benchmarkInPlace[int32](b, members, way) })
			b.Run(fmt.Sprintf("exact64/%d/%s", members, way), func(b *testing.B) { benchmarkInPlace[int64](b, members, way) })
		}
	}
}

func benchmarkInPlace[T allreduce.Number](b *testing.B, members int, way string) {
	const n, bucket = 46_754_425, 1 << 20
	// As in processes of their own, a member that sleeps on a futex holds up no other.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2 * members))
	regions, words := newRegions[T](b, members, n)
	windows := newWindows(b, members, 0)
	rg := newGRPCNetOn(b, members, true).ring(b, members, nil)
	for r, g := range rg.groups {
		if windows[r].Largest = bucket * int(unsafe.Sizeof(T(0))); way != "ring" {
			g.AllowOnePass(2)
		}
	}
	sum := func() {
		noErrors(b, rg.each(func(r int, g *allreduce.Group) error {
			for part := range slices.Chunk(words[r], bucket) {
				sum, err := allreduce.SumThrough(b.Context(), g, 0, 0, part, regions[r], windows[r])
				if err != nil {
					return err
				}
				if way == "pass+copy" {
					copy(part, sum)
				}
			}
			return g.Barrier(b.Context(), 0)
		}))
	}
	sum() // maps the regions
	began := cpuSeconds(b)
	for b.Loop() {
		sum()
	}
	b.ReportMetric((cpuSeconds(b)-began)/float64(members*b.N), "CPU-s/member")
}

func cpuSeconds(b *testing.B) float64 {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return float64(u.Utime.Nano()+u.Stime.Nano()) / 1e9
}
