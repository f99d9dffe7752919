package recsource

import (
	"slices"
	"sync"

	"github.com/ringleader-dev/ringleader"
)

// turn is a shard in a step. Its batch depends on nothing else.
type turn struct {
	step  ringleader.Step
	shard ringleader.Shard
}

// slot has the memory for one turn, of the type T.
type slot[T any] struct {
	turn
	content T
	reading sync.WaitGroup
}

// feed reads the turns that the lanes of a device will ask for while they compute earlier ones. A
// turn that was not expected is read when a lane asks for it.
type feed[T any] struct {
	read  func(into *T, t turn) // several goroutines call it at the same time
	depth int                   // turns that are read ahead, each by a goroutine

	mu    sync.Mutex
	plan  []turn     // expected, and not yet taken
	ahead []*slot[T] // of the first turns of the plan
	free  []*slot[T]
}

// expect replaces the plan. It waits for the reads that are not among its first turns.
func (f *feed[T]) expect(plan []turn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.plan = plan
	f.ahead = slices.DeleteFunc(f.ahead, func(s *slot[T]) bool {
		if slices.Contains(f.nextTurns(), s.turn) {
			return false
		}
		s.reading.Wait()
		f.free = append(f.free, s)
		return true
	})
}

func (f *feed[T]) nextTurns() []turn { return f.plan[:min(f.depth, len(f.plan))] }

// use calls do with the content of a turn. Meanwhile the next turns are read.
func (f *feed[T]) use(t turn, do func(*T)) {
	s, wasAhead := f.takeTurn(t)
	if s.reading.Wait(); !wasAhead {
		f.read(&s.content, t)
	}
	f.readAhead()
	do(&s.content)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.free = append(f.free, s)
}

func (f *feed[T]) takeTurn(t turn) (s *slot[T], wasAhead bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.plan = slices.DeleteFunc(f.plan, func(planned turn) bool { return planned == t })
	i := f.findAhead(t)
	if i < 0 {
		return f.takeFree(t), false
	}
	s = f.ahead[i]
	f.ahead = slices.Delete(f.ahead, i, i+1)
	return s, true
}

func (f *feed[T]) findAhead(t turn) int {
	return slices.IndexFunc(f.ahead, func(s *slot[T]) bool { return s.turn == t })
}

func (f *feed[T]) takeFree(t turn) *slot[T] {
	if len(f.free) == 0 {
		return &slot[T]{turn: t}
	}
	s := f.free[len(f.free)-1]
	f.free, s.turn = f.free[:len(f.free)-1], t
	return s
}

func (f *feed[T]) readAhead() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, t := range f.nextTurns() {
		if f.findAhead(t) < 0 {
			s := f.takeFree(t)
			s.reading.Go(func() { f.read(&s.content, t) })
			f.ahead = append(f.ahead, s)
		}
	}
}

// awaitReads returns when no goroutine reads. The next read begins in use.
func (f *feed[T]) awaitReads() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.ahead {
		s.reading.Wait()
	}
}

// close calls release for the content of each slot. No lane uses the feed any more.
func (f *feed[T]) close(release func(*T)) {
	f.expect(nil)
	for _, s := range f.free {
		release(&s.content)
	}
}
