package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/kept"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// writeRun returns a new store whose only run has a checkpoint at each of the steps.
func writeRun(t *testing.T, steps ...ringleader.Step) (_ checkpoints.Store, dirs []string) {
	store, err := file.Open(t.TempDir())
	noError(t, err)
	t.Cleanup(store.Close)
	for _, step := range steps {
		st := checkpoints.Start(1, []checkpoints.Tensor{{Name: "w", Shape: []int{1}, Data: []float32{1}}})
		st.Step = step
		dir, err := checkpoints.Write(t.Context(), store, "", st, []byte("{}"), checkpoints.Manifest{})
		noError(t, err)
		noError(t, checkpoints.WriteOrigin(t.Context(), store, dir, checkpoints.Origin{Run: 1}))
		dirs = append(dirs, dir)
	}
	return store, dirs
}

// TestKeepAJobWhoseRunWentOn: the mark lists the job's own result, not that of a later job.
func TestKeepAJobWhoseRunWentOn(t *testing.T) {
	store, dirs := writeRun(t, 10, 20)
	first := &rpcpb.JobInfo{Id: "job-first", Run: 1, Checkpoints: []*rpcpb.CheckpointInfo{{Step: 10, Directory: dirs[0]}}}
	found := foundRun{url: store.URL(), opener: opener, job: first}
	noError(t, new(keepFlags).markRun(t.Context(), nil, found, first.Id, new(strings.Builder)))
	marks, err := kept.Read(t.Context(), store)
	noError(t, err)
	if len(marks) != 1 || !slices.Equal(marks[0].Checkpoints, dirs[:1]) {
		t.Errorf("the marks are %+v; expected one with %s", marks, dirs[0])
	}
}

// TestUndoWithoutACluster: the cluster may be gone for good, so a job's mark goes, with a warning.
func TestUndoWithoutACluster(t *testing.T) {
	store, _ := writeRun(t, 10)
	noError(t, kept.Write(t.Context(), store, kept.NameJob("job-first"), kept.Mark{Run: 1}))
	var warnings strings.Builder
	stderr = &warnings
	defer func() { stderr = os.Stderr }()
	_, err := command(t, "checkpoint", "keep", store.URL(), "--undo")
	noError(t, err)
	marks, err := kept.Read(t.Context(), store)
	noError(t, err)
	if len(marks) > 0 || !strings.Contains(warnings.String(), "ringleader job keep job-first") {
		t.Errorf("the marks are %+v, and the warnings %q", marks, warnings.String())
	}
}
