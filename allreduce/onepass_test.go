package allreduce_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/memlink"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

func newWindows(t testing.TB, members, largest int) (windows []*allreduce.Window) {
	for range members {
		w := &allreduce.Window{Largest: largest}
		t.Cleanup(w.Close)
		windows = append(windows, w)
	}
	return windows
}

// passMemory has the memory of all members, which outlives their groups.
type passMemory[T allreduce.Number] struct {
	regions []*allreduce.Region
	words   [][]T
	windows []*allreduce.Window
}

func newPassMemory[T allreduce.Number](t testing.TB, members, n, largest int) passMemory[T] {
	regions, words := newRegions[T](t, members, n)
	return passMemory[T]{regions, words, newWindows(t, members, largest)}
}

func (rg *ring) allowOnePass() *ring {
	for _, g := range rg.groups {
		g.AllowOnePass(2)
	}
	return rg
}

// sumDrawn sums drawn words in buckets of drawn lengths, and compares with a plain loop. Like a GPU
// at its slowest, a member reads a sum only when it must release it.
func (m passMemory[T]) sumDrawn(t *testing.T, rg *ring, seed uint64, longest int) []error {
	random, want := rand.New(rand.NewPCG(seed, 1)), make([]T, len(m.words[0]))
	for _, words := range m.words[:len(rg.groups)] {
		for i := range words {
			words[i] = T(random.Uint64())
			want[i] += words[i]
		}
	}
	return rg.each(func(r int, g *allreduce.Group) error {
		var got []T
		var unread [][]T
		w, lengths := m.windows[r], rand.New(rand.NewPCG(seed, 2))
		w.Release = func() error {
			got, unread = append(got, slices.Concat(unread...)...), nil
			return nil
		}
		for lo, hi := 0, 0; lo < len(want); lo = hi {
			hi = min(lo+lengths.IntN(longest+1), len(want))
			sum, err := allreduce.SumThrough(t.Context(), g, 1, uint32(lo), m.words[r][lo:hi], m.regions[r], w)
			if err != nil {
				return err
			}
			unread = append(unread, sum)
		}
		if _ = w.Release(); !slices.Equal(got, want) {
			t.Errorf("rank %d of %d has a wrong sum with seed %d", r, len(rg.groups), seed)
		}
		return g.Barrier(t.Context(), 1)
	})
}

// listAdded returns the bytes that each member has added in one pass, and their total.
func (rg *ring) listAdded() (each []int64, all int64) {
	for _, g := range rg.groups {
		added, _ := g.OnePass()
		each, all = append(each, added), all+added
	}
	return each, all
}

// TestOnePass: every word of every other member is read once. Buckets that are too long for the
// window take the ring in between.
func TestOnePass(t *testing.T) {
	t.Run("16 bits", func(t *testing.T) { testOnePass[int16](t, 2) })
	t.Run("32 bits", func(t *testing.T) { testOnePass[int32](t, 4) })
	t.Run("64 bits", func(t *testing.T) { testOnePass[int64](t, 8) })
}

func testOnePass[T allreduce.Number](t *testing.T, wordBytes int) {
	const n, longest = 9001, 700
	m := newPassMemory[T](t, 8, n, longest*wordBytes)
	for members := 1; members <= 8; members++ {
		rg := memRing(t, members, nil).allowOnePass()
		noErrors(t, m.sumDrawn(t, rg, uint64(members), longest))
		if _, all := rg.listAdded(); all != int64((members-1)*n*wordBytes) {
			t.Errorf("%d members have added %d bytes in one pass", members, all)
		}
		// One member gets other memory.
		other := newPassMemory[T](t, 1, n, longest*wordBytes)
		m.regions[members-1], m.words[members-1] = other.regions[0], other.words[0]
		noErrors(t, m.sumDrawn(t, rg, 9, 2*longest))
		m.windows[members/2].Close()
		noErrors(t, m.sumDrawn(t, rg, 10, longest))
	}
}

func TestOnePassOnThreads(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(6))
	const n = 1<<20 + 3
	rg := newGRPCNetOn(t, 2, true).ring(t, 2, nil).allowOnePass()
	noErrors(t, newPassMemory[int64](t, 2, n, 8*n).sumDrawn(t, rg, 1, n))
}

func TestFloatsKeepTheRing(t *testing.T) {
	rg := memRing(t, 2, nil).allowOnePass()
	noErrors(t, newPassMemory[float32](t, 2, 100, 400).sumDrawn(t, rg, 1, 100))
	if _, all := rg.listAdded(); all != 0 {
		t.Errorf("%d bytes were added in one pass", all)
	}
}

// TestOnePassRefused: if any member cannot take part, its machine keeps the ring, and the other
// machine does not.
func TestOnePassRefused(t *testing.T) {
	const each, n = 3, 300_001 // enough for two slices
	unsealed, err := os.Open("onepass.go")
	if err != nil {
		t.Fatal(err)
	}
	defer unsealed.Close()
	for name, spoil := range map[string]func(passMemory[int64], *allreduce.Group, int){
		"no region":       func(m passMemory[int64], _ *allreduce.Group, r int) { m.regions[r] = nil },
		"not mappable":    func(m passMemory[int64], _ *allreduce.Group, r int) { m.regions[r].File = unsealed },
		"too few members": func(_ passMemory[int64], g *allreduce.Group, _ int) { g.AllowOnePass(each + 1) },
		"refused":         func(_ passMemory[int64], g *allreduce.Group, _ int) { g.RefuseOnePass(errors.New("refused")) },
		"not pinned": func(m passMemory[int64], _ *allreduce.Group, r int) {
			m.windows[r].Pin = func([]byte) (func(), error) { return nil, errors.New("refused") }
		},
	} {
		for r, longest := range map[int]int{0: n / 20, each - 1: 1000 * n} {
			t.Run(fmt.Sprint(name, " at rank ", r), func(t *testing.T) {
				m, l := newPassMemory[int64](t, 2*each, n, 8*n), newLeveled(t, 2, each, 0, nil)
				l.connect(t)
				spoil(m, l.allowOnePass().groups[r], r)
				noErrors(t, m.sumDrawn(t, l.ring, 1, longest))
				for rank, g := range l.groups {
					if added, refusal := g.OnePass(); (added == 0) != (rank < each) || (refusal != nil) != (rank < each) {
						t.Errorf("rank %d has added %d bytes; refusal: %v", rank, added, refusal)
					}
				}
			})
		}
	}
}

// TestFormerMemberWrites: what a former member writes to its window reaches no later group.
func TestFormerMemberWrites(t *testing.T) {
	m := newPassMemory[int32](t, 3, 100, 400)
	var windows [3][]byte
	for r, w := range m.windows {
		w.Pin = func(memory []byte) (func(), error) { windows[r] = memory; return nil, nil }
	}
	reaches := func() bool {
		before := windows[0][0]
		windows[2][0]++
		return windows[0][0] != before
	}
	if noErrors(t, m.sumDrawn(t, memRing(t, 3, nil).allowOnePass(), 1, 100)); !reaches() {
		t.Fatal("the members share no window")
	}
	if noErrors(t, m.sumDrawn(t, memRing(t, 2, nil).allowOnePass(), 2, 100)); reaches() {
		t.Error("a former member can write the window")
	}
}

// TestFaultsInOnePass: each member dies or hangs at each of its signals, from the mapping on.
func TestFaultsInOnePass(t *testing.T) {
	const members = 4
	for name, fail := range map[string]func(...*memlink.Link){"dies": memlink.Kill, "hangs": freezeAll} {
		for victim := range members {
			for signal := range int64(6 * (members - 1)) {
				faketime.Test(t, func(t *testing.T) {
					m := newPassMemory[int32](t, members, 1000, 400)
					rg := memRing(t, members, func(c *allreduce.Config) { c.Hang, c.Assemble = hang, hang }).allowOnePass()
					var sent atomic.Int64
					rg.out[victim].OnSend(memlink.Alter(func(*allreduce.Frame) {
						if sent.Add(1) == signal+1 {
							fail(rg.out[victim], rg.in[victim])
						}
					}))
					for r, err := range m.sumDrawn(t, rg, 1, 100) {
						if r != victim {
							wantCulprit(t, fmt.Sprintf("rank %d %s at signal %d: rank %d", victim, name, signal, r), err, ringleader.Rank(victim))
						}
					}
				})
			}
		}
	}
}
