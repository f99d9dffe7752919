package allreduce_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/allreduce/memlink"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

// leveled is a ring over memlink whose members are on equal machines.
type leveled struct {
	*ring
	machines allreduce.Machines
	sent     [allreduce.CrossRing + 1]atomic.Int64 // bytes of all members, by level
	// beforeSend is called with the sender of each frame in the two levels; it may be nil.
	beforeSend func(rank int)

	mu    sync.Mutex
	pairs map[[2]int][2]*memlink.Link // by level and dialling rank
	ends  map[int][]*memlink.Link     // by rank, of all levels
}

// newLeveled returns a gang without levels yet, whose first machine begins at the rank first.
func newLeveled(t testing.TB, machines, each, first int, change func(*allreduce.Config)) *leveled {
	n := machines * each
	distances := slices.Repeat([]allreduce.Distance{allreduce.SameMachine}, n)
	for m := range machines {
		distances[(first+m*each+each-1)%n] = allreduce.OtherMachine
	}
	l := &leveled{ring: memRing(t, n, change), machines: allreduce.FindMachines(distances),
		pairs: map[[2]int][2]*memlink.Link{}, ends: map[int][]*memlink.Link{}}
	for r := range n {
		l.ends[r] = []*memlink.Link{l.out[r], l.in[r]}
		l.out[r].OnSend(memlink.Alter(func(f *allreduce.Frame) { l.sent[allreduce.GangRing].Add(int64(f.Payload.Len())) }))
	}
	return l
}

func (l *leveled) opener(rank int) allreduce.OpenRing {
	return func(_ context.Context, level allreduce.Level, _, from ringleader.Rank) (allreduce.Link, allreduce.Link, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		dialledBy := func(r int) [2]*memlink.Link {
			key := [2]int{int(level), r}
			if _, found := l.pairs[key]; !found {
				a, b := memlink.Pair()
				l.pairs[key] = [2]*memlink.Link{a, b}
			}
			return l.pairs[key]
		}
		next, prev := dialledBy(rank)[0], dialledBy(int(from))[1]
		next.OnSend(memlink.Alter(func(f *allreduce.Frame) {
			if l.sent[level].Add(int64(f.Payload.Len())); l.beforeSend != nil {
				l.beforeSend(rank)
			}
		}))
		l.ends[rank] = append(l.ends[rank], next, prev)
		return next, prev, nil
	}
}

func (l *leveled) connect(t testing.TB) {
	t.Helper()
	noErrors(t, l.each(func(r int, g *allreduce.Group) error { return g.ConnectLevels(t.Context(), l.machines, l.opener(r)) }))
}

// fail does to all links of some ranks what a dead or a stopped process does.
func (l *leveled) fail(how func(...*memlink.Link), ranks ...int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var ends []*memlink.Link
	for _, r := range ranks {
		ends = append(ends, l.ends[r]...)
	}
	how(ends...)
}

func freezeAll(ends ...*memlink.Link) {
	for _, end := range ends {
		end.Freeze()
	}
}

// TestFindMachines cuts every ring of up to 8 members.
func TestFindMachines(t *testing.T) {
	for n := 1; n <= 8; n++ {
		for bits := range 1 << n {
			next, borders := make([]allreduce.Distance, n), 0
			for r := range next {
				next[r] = allreduce.SameMachine + int64(bits>>r&1)
				borders += bits >> r & 1
			}
			machines := allreduce.FindMachines(next)
			if ranks := slices.Concat(machines...); len(machines) != max(borders, 1) || len(ranks) != n {
				t.Fatalf("%v: machines %v", next, machines)
			}
			for _, ranks := range machines {
				for i, r := range ranks[:len(ranks)-1] {
					if next[r] != allreduce.SameMachine || ranks[i+1] != (r+1)%ringleader.Rank(n) {
						t.Fatalf("%v: machines %v", next, machines)
					}
				}
			}
			if next[bits%n] = allreduce.UnknownDistance; allreduce.FindMachines(next) != nil {
				t.Fatalf("%v: machines although a member has not reported", next)
			}
		}
	}
	for want, all := range map[bool][]allreduce.Machines{
		true:  {{{0, 1}, {2, 3}}},
		false: {nil, {{0, 1}}, {{0}, {1}}, {{0, 1}, {2}}, {{0, 1}, {2, 3, 4}}},
	} {
		for _, m := range all {
			if m.HaveLevels() != want {
				t.Errorf("%v have levels: %t", m, !want)
			}
		}
	}
}

// TestSumInLevels compares sums with a plain loop, and counts the bytes of each level. The longest
// sum has several slices.
func TestSumInLevels(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, shape := range [][3]int{{2, 2, 0}, {2, 4, 3}, {3, 2, 1}, {3, 3, 0}, {5, 2, 0}} {
		machines, each := shape[0], shape[1]
		l := newLeveled(t, machines, each, shape[2], nil)
		l.connect(t)
		for step, n := range []int{0, 1, machines*each - 1, 1000 + random.IntN(1000), machines<<18 + 1 + random.IntN(1000)} {
			data, want := make([][]int32, machines*each), make([]int32, n)
			for r := range data {
				data[r] = make([]int32, n)
				for i := range want {
					data[r][i] = int32(random.Uint32())
					want[i] += data[r][i]
				}
			}
			noErrors(t, l.each(func(r int, g *allreduce.Group) error {
				return errors.Join(allreduce.SumLent(t.Context(), g, ringleader.Step(step), 7, data[r]), g.Barrier(t.Context(), 0))
			}))
			for r := range data {
				if !slices.Equal(data[r], want) {
					t.Fatalf("%v, %d elements: rank %d has a wrong sum", shape, n, r)
				}
			}
			for level, gradients := range []int{0, machines * 2 * (each - 1), 2 * (machines - 1)} {
				if got := l.sent[level].Swap(0); got != int64(gradients*4*n) {
					t.Errorf("%v, %d elements: %d bytes in level %d, want %d gradients", shape, n, got, level, gradients)
				}
			}
		}
		noErrors(t, l.each(func(_ int, g *allreduce.Group) error { return g.SumInt64(t.Context(), 9, 0, make([]int64, 100)) }))
		if l.sent[allreduce.GangRing].Load() == 0 || l.sent[allreduce.MachineRing].Load() != 0 {
			t.Errorf("%v: a sum that is no gradient has left the ring of the gang", shape)
		}
	}
}

// testLevelsOnFakeTime runs a test with 3 machines of 3 members, whose levels are not connected.
func testLevelsOnFakeTime(t *testing.T, test func(t *testing.T, l *leveled)) {
	t.Helper()
	faketime.Test(t, func(t *testing.T) {
		l := newLeveled(t, 3, 3, 0, func(c *allreduce.Config) { c.Hang, c.Assemble, c.ChunkBytes = hang, 5*hang, 64 })
		synctest.Wait()
		test(t, l)
		for _, g := range l.groups {
			g.Close(nil)
		}
	})
}

// sumStep makes the sums of a step: a gradient, and a trailer.
func sumStep(ctx context.Context, g *allreduce.Group) error {
	if err := allreduce.SumLent(ctx, g, 1, 0, make([]int64, 90)); err != nil {
		return err
	}
	return g.SumInt64(ctx, 1, 1, make([]int64, 9))
}

// TestCulpritInLevels: a member dies or stops at each of its frames, or its whole machine does.
// All others name it within the deadline, by its rank in the gang.
func TestCulpritInLevels(t *testing.T) {
	failures := map[string]func(...*memlink.Link){"dies": memlink.Kill, "stops": freezeAll}
	for name, how := range failures {
		for _, lost := range [][]int{{0}, {4}, {8}, {3, 4, 5}} {
			for frame, reached := int64(1), true; reached; frame++ {
				testLevelsOnFakeTime(t, func(t *testing.T, l *leveled) {
					l.connect(t)
					var frames atomic.Int64
					l.beforeSend = func(rank int) {
						if rank == lost[0] && frames.Add(1) == frame {
							l.fail(how, lost...)
						}
					}
					start := time.Now()
					errs := l.each(func(_ int, g *allreduce.Group) error { return sumStep(t.Context(), g) })
					if reached = frames.Load() >= frame; !reached {
						noErrors(t, errs)
						return
					}
					wantWithin(t, time.Since(start), 0, hang*3/2)
					for r, err := range errs {
						if !slices.Contains(lost, r) {
							wantCulprit(t, fmt.Sprintf("%v %s at frame %d: rank %d", lost, name, frame, r), err, ranksOf(lost)...)
						}
					}
				})
			}
		}
	}
}

func ranksOf(numbers []int) (ranks []ringleader.Rank) {
	for _, r := range numbers {
		ranks = append(ranks, ringleader.Rank(r))
	}
	return ranks
}

// TestSlowMemberInLevels: no member is blamed for computing long, or for waiting in another level.
func TestSlowMemberInLevels(t *testing.T) {
	testLevelsOnFakeTime(t, func(t *testing.T, l *leveled) {
		l.connect(t)
		noErrors(t, l.each(func(r int, g *allreduce.Group) error {
			for range 3 * (r % 5) {
				time.Sleep(hang / 2)
				l.heartbeats[r].Add(1)
			}
			return sumStep(t.Context(), g)
		}))
	})
}

// TestLevelDoesNotOpen: rank 1 cannot open its links across machines. If another member has died or
// stopped meanwhile, that one is named. Otherwise the culprit is the one that rank 1 names.
func TestLevelDoesNotOpen(t *testing.T) {
	for _, c := range []struct {
		name    string
		how     func(...*memlink.Link) // to rank 6
		waits   bool                   // rank 1 gets no error
		culprit ringleader.Rank
	}{
		{"refused", func(...*memlink.Link) {}, false, 4},
		{"a third member dies", memlink.Kill, false, 6},
		{"a third member stops", freezeAll, true, 6},
	} {
		testLevelsOnFakeTime(t, func(t *testing.T, l *leveled) {
			start := time.Now()
			time.AfterFunc(time.Millisecond, func() { l.fail(c.how, 6) })
			errs := l.each(func(r int, g *allreduce.Group) error {
				return g.ConnectLevels(t.Context(), l.machines, func(ctx context.Context, level allreduce.Level, to, from ringleader.Rank) (_, _ allreduce.Link, _ error) {
					if r != 1 || level != allreduce.CrossRing {
						return l.opener(r)(ctx, level, to, from)
					}
					if c.waits {
						<-ctx.Done()
					}
					return nil, nil, &allreduce.Fault{Culprit: to, HasCulprit: true, How: "cannot be reached"}
				})
			})
			wantWithin(t, time.Since(start), 0, hang*3/2)
			for r, err := range errs {
				if r != 6 {
					wantCulprit(t, c.name+": "+rankName(r), err, c.culprit)
				}
			}
		})
	}
}

// TestStopRightAfterLevelsConnect: a member stops before it has used its new links. The others name
// it within the deadline for a hang, not the longer one for a member that is still starting.
func TestStopRightAfterLevelsConnect(t *testing.T) {
	const stopped = 4
	testLevelsOnFakeTime(t, func(t *testing.T, l *leveled) {
		// The member's new links freeze when it enters the barrier of ConnectLevels.
		freezeLevels := func(ends ...*memlink.Link) { freezeAll(ends[2:]...) }
		enterBarrier := sync.OnceFunc(func() { l.fail(freezeLevels, stopped) })
		l.out[stopped].OnSend(memlink.Alter(func(*allreduce.Frame) { enterBarrier() }))
		l.connect(t)
		freezeAll(l.out[stopped], l.in[stopped])

		start := time.Now()
		errs := l.each(func(r int, g *allreduce.Group) error {
			if r == stopped {
				return nil
			}
			return sumStep(t.Context(), g)
		})
		wantWithin(t, time.Since(start), 0, hang*3/2)
		for r, err := range errs {
			if r != stopped {
				wantCulprit(t, rankName(r), err, stopped)
			}
		}
	})
}

// TestSlowBarrierOfLevels: each frame of one member is late in the barrier of ConnectLevels, so
// some members use the levels while others still wait in the barrier. No member is blamed.
func TestSlowBarrierOfLevels(t *testing.T) {
	const slow = 4
	testLevelsOnFakeTime(t, func(t *testing.T, l *leveled) {
		l.out[slow].OnSend(memlink.Alter(func(*allreduce.Frame) { time.Sleep(2 * hang) }))
		noErrors(t, l.each(func(r int, g *allreduce.Group) error {
			if err := g.ConnectLevels(t.Context(), l.machines, l.opener(r)); err != nil {
				return err
			}
			return sumStep(t.Context(), g)
		}))
	})
}
