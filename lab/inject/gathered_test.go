package inject

import (
	"context"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// ableSource has a keeper and lanes with all optional interfaces of package training.
type ableSource struct{ training.Source }

func (ableSource) Model() training.Model {
	return training.Model{Keeper: struct {
		training.TableKeeper
		training.Forker
		training.StateHasher
	}{}}
}

func (ableSource) OpenLane(training.Lane) (training.Gradients, error) {
	return struct {
		training.Gradients
		training.Adder
		training.Encoder
		training.Reloader
	}{}, nil
}

func implements[I any](value any) bool {
	_, ok := value.(I)
	return ok
}

// TestWrappersKeepAbilities: a job with injected faults is trained like one without.
func TestWrappersKeepAbilities(t *testing.T) {
	var spec job.Spec
	spec.What.Program.Sparse, spec.What.Program.Joint = true, true
	open := new(gathered).wrapOpen(func(context.Context, job.Spec, training.Host) (training.Source, error) {
		return ableSource{}, nil
	})
	source, err := open(t.Context(), spec, training.Host{})
	noError(t, err)
	lane, err := source.OpenLane(training.Lane{})
	noError(t, err)
	keeper := source.Model().Keeper
	if !implements[gatheredKeeper](keeper) || !implements[gatheredLane](lane) {
		t.Fatalf("keeper %T and lane %T, want wrappers", keeper, lane)
	}
	for name, isKept := range map[string]bool{
		"Forker": implements[training.Forker](keeper), "TableKeeper": implements[training.TableKeeper](keeper),
		"Adder": implements[training.Adder](lane), "Encoder": implements[training.Encoder](lane),
		"Reloader": implements[training.Reloader](lane), "StateHasher": implements[training.StateHasher](keeper),
	} {
		if !isKept {
			t.Errorf("a wrapper hides training.%s", name)
		}
	}
}
