package recsource

import (
	"context"
	"errors"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestOpeningEndsWithItsContext: a ranking model reads the texts of the items from the store, which
// may hang. The worker must be able to give up the job meanwhile.
func TestOpeningEndsWithItsContext(t *testing.T) {
	dir := t.TempDir()
	_, err := synth.Write(dir, synth.Options{Users: 20, Items: 30, Dim: 8, Requests: 3})
	noError(t, err)
	source, err := file.Open(dir)
	noError(t, err)
	defer source.Close()
	data, err := dataset.Open(t.Context(), source, t.TempDir())
	noError(t, err)
	defer data.Close()
	spec, err := job.Default("tiny")
	noError(t, err)
	spec.What.Task, spec.What.Model = recspec.TaskRank, recspec.Model{}
	spec.What.Ranker = recspec.Ranker{User: "none", Past: 10, Tower: recspec.TowerTransformer, Width: 8, Heads: 2, Layers: 1, Cross: 1, Hidden: 8}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := OnData(ctx, spec.What, data); !errors.Is(err, context.Canceled) {
		t.Errorf("opened with %v, want %v", err, context.Canceled)
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
