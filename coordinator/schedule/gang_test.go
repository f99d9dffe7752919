package schedule

import (
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/state"
)

// checkIntactGangs inspects the gangs that a decision would not inspect. All stories, also the
// random ones, call it before each decision.
func (w *world) checkIntactGangs() {
	s := newScheduler(w.now, w.v, DefaultPolicy())
	s.surveyWorkers()
	for j := range w.v.State.Jobs() {
		if !state.Live(j) || !s.isIntact(j) {
			continue
		}
		for _, m := range s.inspectMembers(j).members {
			if m.gone || m.left || m.draining {
				w.t.Fatalf("the gang of job %s counts as intact, but has the member %+v", j.Id, m)
			}
		}
	}
}

func TestOnlyBrokenGangsAreInspected(t *testing.T) {
	c := newLargeCluster(t, 100*gangSize, 50, 20).raisePriorities()
	c.breakGangs(10)
	s := newScheduler(c.now, c.v, DefaultPolicy())
	if s.decide(); len(s.gangs) != 10 {
		t.Errorf("the decision inspected %d gangs of 100, want the 10 broken ones", len(s.gangs))
	}
}

// A worker of an earlier version neither splits segments nor sends gradients in clear.
func TestRingSuitsItsOldestMember(t *testing.T) {
	c := newLargeCluster(t, gangSize, 0, 0)
	j, members := c.v.State.Job("running00000"), []string{"w00000", "w00001"}
	policy := DefaultPolicy()
	policy.ClearRing = true
	for _, isNew := range []bool{true, false} {
		c.v.State.Worker("w00000").SplitsSegments, c.v.State.Worker("w00001").SplitsSegments = true, isNew
		for _, taken := range [][]string{members, nil} { // a storing gang takes none
			s := newScheduler(c.now, c.v, policy)
			g := s.newGeneration(j, members, nil, "k")
			s.createGeneration(j, g, taken)
			if g.SplitSegments != isNew || g.RingClear != (isNew && taken != nil) {
				t.Errorf("second member is new: %t, taken %v: split %t, clear %t", isNew, taken, g.SplitSegments, g.RingClear)
			}
		}
	}
}
