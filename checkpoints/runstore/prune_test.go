package runstore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/kept"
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
	result := writeIntact(t, store, 3, endOf(2))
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
	writeIntact(t, store, 3, endOf(2))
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

// writeIntact adds a checkpoint that verifies.
func writeIntact(t *testing.T, store checkpoints.Store, step ringleader.Step, origin *checkpoints.Origin) (dir string) {
	st := checkpoints.Start(1, []checkpoints.Tensor{{Name: "w", Shape: []int{1}, Data: []float32{1}}})
	st.Step = step
	dir = checkpoints.Dir(step, st.Digest())
	noError(t, checkpoints.WriteOrigin(t.Context(), store, dir, *origin))
	_, err := checkpoints.Write(t.Context(), store, "", st, []byte("{}"), checkpoints.Manifest{})
	noError(t, err)
	return dir
}

// TestPruneSpares changes one thing about a store with two runs, between or before the plan and the
// deletions.
func TestPruneSpares(t *testing.T) {
	type scene struct {
		store            *file.Store
		root, old, later string
	}
	link := func(target func(scene) string) func(scene) error {
		return func(s scene) error { return os.Symlink(target(s), filepath.Join(s.root, "production")) }
	}
	mark := func(s scene) error { return kept.Write(t.Context(), s.store, kept.NameRun(1), kept.Mark{Run: 1}) }
	for name, x := range map[string]struct {
		before, between func(scene) error
		why             string // empty: the old run goes
	}{
		"nothing":     {},
		"a mark":      {before: mark, why: "run 1 is kept"},
		"a late mark": {between: mark, why: "run 1 is kept"},
		"a damaged mark": {why: "cannot be read", before: func(s scene) error {
			return checkpoints.WriteObject(t.Context(), s.store, kept.NameJob("job-a"), []byte("{}"), false)
		}},
		"a link":                 {before: link(func(s scene) string { return s.old }), why: "the link production"},
		"a link to a file":       {before: link(func(s scene) string { return s.old + "/index.json" }), why: "the link"},
		"another machine's link": {before: link(func(s scene) string { return "/mounted/elsewhere/" + s.old }), why: "the link"},
		"a failed job":           {why: "does not count"},
	} {
		s := scene{root: t.TempDir()}
		var err error
		s.store, err = file.Open(s.root)
		noError(t, err)
		s.old = writeIntact(t, s.store, 1, endOf(1))
		s.later = writeIntact(t, s.store, 2, endOf(2))
		if x.before != nil {
			noError(t, x.before(s))
		}
		plan, err := PlanPruning(t.Context(), s.store, 1)
		noError(t, err)
		noError(t, plan.Discount(t.Context(), map[string]bool{s.later: name == "a failed job"}))
		if x.between != nil {
			noError(t, x.between(s))
		}
		noError(t, plan.Delete(t.Context()))
		isGone := len(checkpoints.Verify(t.Context(), s.store, s.old)) > 0
		if got := plan.Checkpoints[0].Spared; isGone != (x.why == "") || !strings.Contains(got, x.why) {
			t.Errorf("%s: gone is %t, and the reason %q; expected %q", name, isGone, got, x.why)
		}
	}
}

// TestStorePrefersSuccess follows the name of a store through failed evaluations and a retry.
func TestStorePrefersSuccess(t *testing.T) {
	store := mem.New()
	check := func(want, warning string) {
		t.Helper()
		var warned strings.Builder
		n, err := Resolver{}.ResolveIn(t.Context(), store, "", Request{Warn: &warned})
		noError(t, err)
		if got := n.Checkpoints[0].Dir; got != want || !strings.Contains(warned.String(), warning) || warning == "" && warned.Len() > 0 {
			t.Errorf("the store means %s, and warns %q; expected %s and %q", got, warned.String(), want, warning)
		}
	}
	failureOf := func(run int) *checkpoints.Origin {
		return &checkpoints.Origin{Run: run, End: &checkpoints.End{Complete: true, Failed: true}}
	}
	check(write(t, store, 1, failureOf(1)), "no run in")
	good := write(t, store, 2, endOf(2))
	check(good, "")
	write(t, store, 3, failureOf(3))
	check(good, "has failed its required evaluation")
	retried := write(t, store, 3, endOf(3))
	check(retried, "")
	write(t, store, 3, failureOf(3)) // a later failure does not take a success back
	check(retried, "")
}
