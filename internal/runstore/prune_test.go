package runstore

import (
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
)

func endOf(run int) *checkpoints.Origin {
	return &checkpoints.Origin{Run: run, End: &checkpoints.End{Complete: true}}
}

// TestPruneWhileARunTrains: between the plan and the deletions, a third run reaches a state that
// the first one has stored, and begins to write a new checkpoint.
func TestPruneWhileARunTrains(t *testing.T) {
	store := mem.New()
	manifestOf := func(dir string) string { return dir + "/" + checkpoints.ManifestName }
	shared := write(t, store, 1, &checkpoints.Origin{Run: 1})
	old := write(t, store, 2, endOf(1))
	store.Set(old+"/notes.txt", []byte("a person's own"))
	result := write(t, store, 3, endOf(2))
	plan, err := PlanPruning(t.Context(), store, 1)
	noError(t, err)

	write(t, store, 1, &checkpoints.Origin{Run: 3})
	const begun = "step-00000004-00000000"
	noError(t, checkpoints.WriteOrigin(t.Context(), store, begun, checkpoints.Origin{Run: 3}))
	noError(t, plan.Delete(t.Context()))
	again, err := PlanPruning(t.Context(), store, 1)
	noError(t, err)
	noError(t, again.Delete(t.Context()))

	for name, stays := range map[string]bool{
		manifestOf(old): false, old + "/notes.txt": true,
		manifestOf(shared): true, manifestOf(result): true, begun + "/" + checkpoints.OriginName: true,
	} {
		if exists := store.Bytes(name) != nil; exists != stays {
			t.Errorf("%s: exists is %t", name, exists)
		}
	}
}

// TestPruneAFullStore: that is when people need it.
func TestPruneAFullStore(t *testing.T) {
	store := mem.New()
	write(t, store, 1, &checkpoints.Origin{Run: 1}, &checkpoints.Origin{Run: 2})
	old := write(t, store, 2, endOf(1))
	write(t, store, 3, endOf(2))
	plan, err := PlanPruning(t.Context(), store, 1)
	noError(t, err)
	isFull := true
	store.Inject(func(op mem.Op) mem.Fault {
		isFull = isFull && op.Kind != "delete"
		if op.Kind == "put" && isFull {
			return mem.Fault{Err: checkpoints.ErrFull}
		}
		return mem.Fault{}
	})
	noError(t, plan.Delete(t.Context()))
	if store.Bytes(old+"/"+checkpoints.ManifestName) != nil {
		t.Errorf("%s is still there", old)
	}
}
