package engine

import (
	"context"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// changedSource is a testSource with another model.
type changedSource struct {
	testSource
	change func(*training.Model)
}

func (s changedSource) Model() training.Model {
	m := s.testSource.Model()
	s.change(&m)
	return m
}

// plainKeeper has no optional interface. It can only be restored.
type plainKeeper struct{ training.Keeper }

func (plainKeeper) Holds() bool { return true }

func (plainKeeper) Restore(context.Context, *checkpoints.OwnState) (training.Kept, error) {
	m := testSource{}.Model()
	return training.Kept{Tensors: m.Tensors, Spans: m.Spans}, nil
}

func openChanged(t *testing.T, change func(*training.Model)) (*Engine, error) {
	t.Helper()
	spec, err := job.Default("tiny")
	noError(t, err)
	dev := openCPU(t, 1)
	t.Cleanup(func() { noError(t, dev.Close()) })
	return Open(Config{What: spec.What, Source: changedSource{change: change}, Device: dev})
}

func wantMissing(t *testing.T, err error, name string) {
	t.Helper()
	if !training.IsJobError(err) || !strings.Contains(err.Error(), "needs a training."+name) {
		t.Errorf("error %v, want an error of the job that names %s", err, name)
	}
}

func TestMissingAbility(t *testing.T) {
	for name, change := range map[string]func(*training.Model){
		"TableKeeper": func(m *training.Model) { m.Keeper, m.Tables = plainKeeper{}, true },
		"Encoder":     func(m *training.Model) { m.Keeper, m.Joint = plainKeeper{}, true },
	} {
		e, err := openChanged(t, change)
		if wantMissing(t, err, name); e != nil {
			e.Close()
		}
	}
}

// TestMissingForker: a keeper that cannot fork resumes its own job. It must not resume another one,
// whose learning rate it would keep.
func TestMissingForker(t *testing.T) {
	e, err := openChanged(t, func(m *training.Model) { m.Keeper = plainKeeper{} })
	noError(t, err)
	defer e.Close()
	st := &checkpoints.State{Job: e.digest, Step: 3, Own: &checkpoints.OwnState{}}
	noError(t, e.LoadState(st))
	if step := e.StateStep(); step != 3 {
		t.Errorf("step %d after a resume, want 3", step)
	}
	st.Job++
	wantMissing(t, e.LoadState(st), "Forker")
	_, err = e.ForkState(t.Context(), training.Fork{State: st})
	wantMissing(t, err, "Forker")
}
