package progress

import (
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func TestEndedJobHasNoETA(t *testing.T) {
	for state, want := range map[rpcpb.JobState]bool{
		rpcpb.JobState_JOB_STATE_RUNNING:   true,
		rpcpb.JobState_JOB_STATE_SUCCEEDED: false,
		rpcpb.JobState_JOB_STATE_FAILED:    false,
		rpcpb.JobState_JOB_STATE_CANCELLED: false,
	} {
		line := formatLine(DescribeJob(&rpcpb.JobInfo{State: state, Steps: 100}), time.Minute, 0)
		if strings.Contains(line, "ETA") != want {
			t.Errorf("%v: line %q, want an ETA: %t", state, line, want)
		}
	}
}
