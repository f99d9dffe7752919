package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func TestPrintSweep(t *testing.T) {
	var jobs []*rpcpb.JobInfo
	for i, loss := range []float64{0, .3, .2} {
		spec := fmt.Sprintf(`{"what": {"data_digest": "%d", "program": {"file": "a.py", "config": {"width": %d}}}, "how": {"store": "/%[1]d"}}`, i, 8<<i)
		j := &rpcpb.JobInfo{Id: fmt.Sprint("job-", i), State: rpcpb.JobState_JOB_STATE_QUEUED, Spec: []byte(spec)}
		if jobs = append(jobs, j); loss > 0 {
			j.State, j.Progress = rpcpb.JobState_JOB_STATE_SUCCEEDED, &rpcpb.Progress{Step: 9, Loss: loss}
		}
	}
	check := func(want string) {
		t.Helper()
		var got strings.Builder
		if noError(t, printSweep(&got, jobs)); got.String() != want[1:] {
			t.Errorf("got\n%swant%s", got.String(), want)
		}
	}
	check(`
JOB    RANK  LOSS  STATE      STEP  width
job-2  1     0.2   succeeded  9     32
job-1  2     0.3   succeeded  9     16
job-0  -     -     queued     0     8
ranked by the lowest loss of the last step
`)
	for i, score := range []float64{.9, .8} {
		jobs[i+1].Checkpoints = []*rpcpb.CheckpointInfo{{Step: 9, Score: &score}}
	}
	check(`
JOB    RANK  SCORE  LOSS  STATE      STEP  width
job-1  1     0.9    0.3   succeeded  9     16
job-2  2     0.8    0.2   succeeded  9     32
job-0  -     -      -     queued     0     8
ranked by the highest score of an evaluation
`)
}
