package worker

import (
	"errors"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestAdoptOnlyTheOwnRun tries the checkpoints that a job of run 2 may find in its store.
func TestAdoptOnlyTheOwnRun(t *testing.T) {
	own := &checkpoints.Origin{Run: 2}
	shared := &checkpoints.Origin{Run: 3, Sharing: checkpoints.Sharing{Others: []checkpoints.Origin{*own}}}
	for name, c := range map[string]struct {
		origin            *checkpoints.Origin
		writers           []string
		restored, adopted bool
	}{
		"its own":                            {own, []string{"job"}, false, true},
		"its own, by an earlier version":     {nil, []string{"job"}, false, true},
		"its own, and a later run's":         {shared, []string{"job", "later"}, false, true},
		"its own, of a run that was lost":    {&checkpoints.Origin{Run: 3}, []string{"job"}, true, false},
		"of the run, by a different job":     {own, []string{"later"}, false, false},
		"of the run, by a forgotten job":     {own, []string{"later"}, true, true},
		"of a local run that began again":    {&checkpoints.Origin{Run: 3}, nil, true, false},
		"of the first run, without a record": {nil, nil, true, false},
	} {
		store := mem.New()
		if c.origin != nil {
			text, err := c.origin.Encode()
			noError(t, err)
			store.Set("step-00000010-0123abcd/"+checkpoints.OriginName, text)
		}
		g := testGeneration(t, 1, 0)
		g.as.origin = own
		g.as.Restored = c.restored
		adopted, err := mayAdopt(t.Context(), g.as, store, checkpoints.Found{Dir: "step-00000010-0123abcd", Step: 10}, c.writers, 20)
		if err != nil || adopted != c.adopted {
			t.Errorf("%s: adopted is %v, with %v; expected %v", name, adopted, err, c.adopted)
		}
	}
}

// TestAssignmentAfterTheStateWentBack offers a running member assignments that have its number, or
// a lower term. A broken device shows whether the worker has ended its generation for them.
func TestAssignmentAfterTheStateWentBack(t *testing.T) {
	for name, c := range map[string]struct {
		registeredBy uint64 // the term of the leader
		next         *rpcpb.Assign
		replaces     bool
	}{
		"repeated by a new leader":     {10, &rpcpb.Assign{Term: 10, Index: 50, Generation: 3, CreatedMs: 1000}, false},
		"repeated by an older version": {10, &rpcpb.Assign{Term: 10, Index: 50, Generation: 3}, false},
		"from a deposed leader":        {9, &rpcpb.Assign{Term: 4, Index: 60, Generation: 4, CreatedMs: 2000}, false},
		"in a lower term":              {4, &rpcpb.Assign{Term: 4, Index: 60, Generation: 4, CreatedMs: 2000}, true},
		"with the same number":         {10, &rpcpb.Assign{Term: 10, Index: 50, Generation: 3, CreatedMs: 2000}, true},
	} {
		g := testGeneration(t, 1, 0)
		g.as.Term = 9
		g.as.Index = 50
		g.as.CreatedMs = 1000
		a := g.agent
		a.cfg.ID = "a"
		a.cfg.Observer = Ignore{}
		a.newest = g.as.Assign
		a.handleEvent(t.Context(), client.Event{Connected: &rpcpb.Registered{Term: c.registeredBy}})
		a.running = g
		a.ended = make(chan outcome, 1)
		a.ended <- outcome{deviceErr: errors.New("broken")}
		c.next.JobId = "job"
		c.next.Members = g.as.Members
		a.acceptAssignment(t.Context(), c.next)
		if replaced := a.running == nil; replaced != c.replaces {
			t.Errorf("%s: replaced is %v; expected %v", name, replaced, c.replaces)
		}
	}
}
