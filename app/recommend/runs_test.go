package recommend

import (
	"io"
	"path/filepath"
	"slices"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/job"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var opener = open.Opener{Stores: open.Stores{Getenv: func(string) string { return "" }}}

// untrainedRun makes a data set, and a store with a checkpoint at step 1 of an untrained model.
func untrainedRun(t *testing.T) (data, store string) {
	t.Helper()
	data, store = t.TempDir(), t.TempDir()
	_, err := synth.Write(data, synth.Options{Users: 80, Items: 60, Dim: 8, Actions: 40, Holdout: .4})
	noError(t, err)
	writeUntrained(t, data, store)
	return data, store
}

// writeUntrained writes a checkpoint at step 1 of an untrained model for a data set.
func writeUntrained(t *testing.T, data, store string) {
	t.Helper()
	spec, err := job.Default("tiny")
	noError(t, err)
	writeFirstState(t, spec, data, store)
}

func writeFirstState(t *testing.T, spec job.Spec, data, store string) {
	t.Helper()
	spec.What.Data, spec.What.Steps = data, 1
	m, err := opener.PinData(t.Context(), &spec)
	noError(t, err)
	values := make([]float32, m.Size())
	noError(t, m.Init(values))
	state := &checkpoints.State{Job: spec.What.Digest(), Step: 1}
	for _, p := range m.Tensors() {
		tensor := func(data []float32) checkpoints.Tensor {
			return checkpoints.Tensor{Name: p.Name, Shape: p.Shape, Data: data}
		}
		state.Params = append(state.Params, tensor(values[p.Offset:p.Offset+p.Len()]))
		state.Moment1, state.Moment2 = append(state.Moment1, tensor(make([]float32, p.Len()))), append(state.Moment2, tensor(make([]float32, p.Len())))
	}
	writeCheckpoint(t, store, state, spec)
}

// writeCheckpoint writes a state into a store, and returns the checkpoint's directory.
func writeCheckpoint(t *testing.T, storeDir string, state *checkpoints.State, spec job.Spec) string {
	t.Helper()
	store, err := opener.Stores.OpenStore(t.Context(), storeDir)
	noError(t, err)
	defer store.Close()
	text, err := job.Canonical(spec)
	noError(t, err)
	dir, err := checkpoints.Write(t.Context(), store, "", state, text, checkpoints.Manifest{})
	noError(t, err)
	return filepath.Join(storeDir, dir)
}

// writeNextState writes another state of a run, at the next step, into a store, and returns the
// checkpoint's directory.
func writeNextState(t *testing.T, run, storeDir string) string {
	t.Helper()
	c, err := opener.Stores.LoadCheckpointWithJob(t.Context(), run, io.Discard)
	noError(t, err)
	state := c.State
	last := &state.Params[len(state.Params)-1]
	last.Data = slices.Clone(last.Data)
	last.Data[0] += .25
	state.Step++
	return writeCheckpoint(t, storeDir, state, c.Job)
}
