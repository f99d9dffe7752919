package schedule

import (
	"slices"
	"testing"
)

// checkIntactGangs inspects the gangs that a decision would not inspect. All stories, also the
// random ones, call it before each decision.
func (w *world) checkIntactGangs() {
	k := surveyCluster(w.now, w.v, DefaultPolicy())
	for _, j := range k.claims {
		if !j.isIntact() {
			continue
		}
		for _, m := range k.inspectGang(j).members {
			if m.gone || m.left || m.draining {
				w.t.Fatalf("the gang of job %s counts as intact, but has the member %+v", j.Id, m)
			}
		}
	}
}

func TestOnlyBrokenGangsAreInspected(t *testing.T) {
	c := newLargeCluster(t, 100*gangSize, 50, 20).raisePriorities()
	c.breakGangs(10)
	k := surveyCluster(c.now, c.v, DefaultPolicy())
	if n := len(slices.DeleteFunc(k.claims, func(c *claim) bool { return c.gang == nil })); n != 10 {
		t.Errorf("the decision inspected %d gangs of 100, want the 10 broken ones", n)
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
		for _, stores := range []bool{false, true} {
			r, own := &reconciler{cluster: &cluster{v: c.v, policy: policy}}, &claim{Job: j, share: &share{}}
			g := r.newGeneration(own, members)
			g.StoreOnly = stores
			r.createGeneration(own, g)
			if g.SplitSegments != isNew || g.RingClear != (isNew && !stores) {
				t.Errorf("second member is new: %t, stores %t: split %t, clear %t", isNew, stores, g.SplitSegments, g.RingClear)
			}
		}
	}
}
