package runs

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

// TestWeights exports the parameters of a run and imports them as the start of another job.
func TestWeights(t *testing.T) {
	_, run := untrainedRun(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "model.safetensors")
	want, err := opener.Stores.LoadCheckpointWithJob(t.Context(), run, io.Discard)
	noError(t, err)
	spec := want.Job
	_, err = ExportStateDict(t.Context(), opener, want, file, io.Discard)
	noError(t, err)
	if _, err := ExportStateDict(t.Context(), opener, want, file, io.Discard); exitcode.Of(t.Context(), err) != exitcode.Input || !strings.Contains(err.Error(), "exists") {
		t.Errorf("export over a file: %v", err)
	}

	spec.What.Seed++
	m, err := opener.PinData(t.Context(), &spec)
	noError(t, err)
	url, err := ImportWeights(t.Context(), opener, file, spec, m, filepath.Join(dir, "start"), "test")
	noError(t, err)
	got, err := opener.Stores.LoadCheckpoint(t.Context(), url, io.Discard)
	noError(t, err)
	if state := checkpoints.Start(spec.What.Digest(), want.State.Params); got.State.Step != 0 || got.State.Digest() != state.Digest() {
		t.Errorf("step %d, state digest %s; want 0, %s", got.State.Step, got.State.Digest(), state.Digest())
	}

	spec.What.Model.Layers = 2
	m, err = opener.PinData(t.Context(), &spec)
	noError(t, err)
	_, err = ImportWeights(t.Context(), opener, file, spec, m, filepath.Join(dir, "other"), "test")
	if exitcode.Of(t.Context(), err) != exitcode.Input || !strings.Contains(err.Error(), "is missing, the model has it") {
		t.Errorf("import into another model: %v", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "other")); err == nil {
		t.Error("a refused import created a store")
	}
}
