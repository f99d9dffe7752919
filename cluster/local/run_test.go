package local

import (
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func TestResumedRunShowsItsFirstStep(t *testing.T) {
	var out strings.Builder
	r := &run{plan: &Plan{Resumed: open.Resume{Step: 4}}, show: progress.New(&out, false, time.Now), job: &rpcpb.JobInfo{Steps: 8}}
	r.showJob()
	if !strings.HasPrefix(out.String(), "step 4/8") {
		t.Errorf("shown %q, want step 4/8", out.String())
	}
}

// TestLocalRunDoesNotWaitForOtherMachines checks when a run ends. A full disk must not stop a
// script for ever.
func TestLocalRunDoesNotWaitForOtherMachines(t *testing.T) {
	begun := []*rpcpb.GenerationInfo{{Number: 1}}
	for name, test := range map[string]struct {
		job  *rpcpb.JobInfo
		want bool
	}{
		"new":                       {&rpcpb.JobInfo{State: rpcpb.JobState_JOB_STATE_QUEUED}, false},
		"no worker could begin":     {&rpcpb.JobInfo{State: rpcpb.JobState_JOB_STATE_QUEUED, Generations: begun}, true},
		"the data are away":         {&rpcpb.JobInfo{State: rpcpb.JobState_JOB_STATE_QUEUED, Generations: begun, Progress: &rpcpb.Progress{Step: 5}}, false},
		"running":                   {&rpcpb.JobInfo{State: rpcpb.JobState_JOB_STATE_RUNNING, Generations: begun}, false},
		"the job itself has failed": {&rpcpb.JobInfo{State: rpcpb.JobState_JOB_STATE_FAILED, Generations: begun}, true},
	} {
		if got := cannotSucceed(test.job); got != test.want {
			t.Errorf("%s: %t, want %t", name, got, test.want)
		}
	}
}
