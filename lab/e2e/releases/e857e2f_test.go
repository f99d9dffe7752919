package releases

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// TestVersionE857e2f: everything opens as it is.
func TestVersionE857e2f(t *testing.T) {
	dir := unpack(t, "e857e2f")
	data := filepath.Join(dir, "data")
	if problems := dataset.Check(t.Context(), dataset.Dir(data)); len(problems) > 0 {
		t.Errorf("data: %v", problems)
	}
	if notes := checkRun(t, dir, data); notes != "" {
		t.Errorf("notes:\n%s", notes)
	}
	for _, name := range []string{"token", "worker.key"} {
		if _, err := identity.Open(filepath.Join(dir, name), nil); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	checkJobs(t, dir)
}

// checkJobs reads the log of a coordinator and compares its jobs with the list that the version
// printed. A job must have the same canonical form and the same digest: otherwise a repeated
// submission would fail, and the job could not continue from its checkpoints.
func checkJobs(t *testing.T, dir string) {
	t.Helper()
	var snapshot bytes.Buffer
	_, err := coordinator.BackUpDir(filepath.Join(dir, "coordinator"), &snapshot)
	noError(t, err)
	restored, err := state.ReadSnapshot(&snapshot)
	noError(t, err)
	text, err := os.ReadFile(filepath.Join(dir, "jobs.json"))
	noError(t, err)
	var listed []struct{ ID, State string }
	noError(t, json.Unmarshal(text, &listed))
	var got, want []string
	for _, j := range listed {
		want = append(want, j.ID+" "+j.State)
	}
	for j := range restored.View().Jobs() {
		got = append(got, j.Id+" "+stateName(j.State))
		spec, err := job.FromCanonical(j.Spec)
		noError(t, err)
		if text, err := job.Canonical(spec); err != nil || !bytes.Equal(text, j.Spec) {
			t.Errorf("%s: the canonical form has changed (new fields need omitzero):\n%s\nwas\n%s", j.Id, text, j.Spec)
		}
		if digest := spec.What.Digest().String(); digest != j.Demand.JobDigest {
			t.Errorf("%s: digest %s, was %s (new fields need omitzero)", j.Id, digest, j.Demand.JobDigest)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("jobs %q, want %q", got, want)
	}
}

func stateName(s logpb.JobState) string {
	return strings.ToLower(strings.TrimPrefix(s.String(), "JOB_STATE_"))
}
