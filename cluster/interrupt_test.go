package cluster

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

// TestExplainInterruption: an interrupted run names a checkpoint only if its store has a whole one.
func TestExplainInterruption(t *testing.T) {
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	dir := filepath.Join(t.TempDir(), "store")
	report := NewReport()
	check := func(store, want string) {
		t.Helper()
		var p Plan
		p.Job.How.Store = store
		err := p.explainInterruption(interrupted, report)
		if exitcode.Of(t.Context(), err) != exitcode.Interrupted || !strings.Contains(err.Error(), want+store) {
			t.Errorf("%v, want %q and the exit code of an interrupt", err, want)
		}
	}
	check(dir, "there is no checkpoint in ")
	unfinished := filepath.Join(dir, "step-00000001-00000000", "model.safetensors")
	noError(t, os.MkdirAll(filepath.Dir(unfinished), 0o755))
	noError(t, os.WriteFile(unfinished, nil, 0o644))
	check(dir, "there is no checkpoint in ")
	check(unfinished, "list checkpoints in ")
	store, err := file.Open(dir)
	noError(t, err)
	_, err = checkpoints.Write(t.Context(), store, "", checkpoints.Start(1, nil), []byte("{}"), checkpoints.Manifest{})
	noError(t, err)
	check(dir, "the last checkpoint is in ")

	// The workers store a newer one while they stop.
	last := checkpoints.Start(1, nil)
	last.Step = 7
	_, err = checkpoints.Write(t.Context(), store, "", last, []byte("{}"), checkpoints.Manifest{})
	noError(t, err)
	check(dir, "the last checkpoint is in ")
	want := filepath.Join(dir, checkpoints.Dir(7, last.Digest()))
	if report.Checkpoint != want || report.StateDigest != last.Digest().String() || report.Steps != 7 {
		t.Errorf("report %+v, want the checkpoint %s", report, want)
	}
}
