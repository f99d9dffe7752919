package local

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// startRun returns a run of a job whose processes were not started.
func startRun(t *testing.T) *run {
	t.Helper()
	losses, err := runs.OpenLossLog(t.TempDir())
	noError(t, err)
	t.Cleanup(func() { noError(t, losses.Close()) })
	plan := &Plan{Options: Options{Job: job.Spec{How: job.How{Store: "store"}}}}
	return &run{plan: plan, losses: losses, show: progress.New(io.Discard, false, time.Now), report: NewReport(), submitted: time.Now()}
}

// completeStep has a worker report a step.
func (r *run) completeStep(t *testing.T, at time.Duration, e Event) {
	t.Helper()
	e.Name = "step"
	noError(t, r.handleMessage(t.Context(), Message{Event: e, From: &Process{}, At: r.submitted.Add(at)}))
}

// TestSteps: each step counts once, and the speed counts from the end of the first step.
func TestSteps(t *testing.T) {
	r := startRun(t)
	r.completeStep(t, 5*time.Second, Event{Step: 5, Users: 100})
	r.completeStep(t, 6*time.Second, Event{Step: 6, Users: 8, Loss: 2})
	r.completeStep(t, 7*time.Second, Event{Step: 6, Users: 8, Loss: 2})
	r.completeStep(t, 9*time.Second, Event{Step: 7, Users: 8, Loss: 1, Widened: true})
	if speed := usersPerSecond(r.report.Trace); speed != 4 || r.report.Steps != 7 || r.report.FinalLoss != 1 || r.report.Widened != 1 {
		t.Errorf("%v users/s, %+v; want 16 users in 4 s, and 7 steps", speed, r.report)
	}
}

// TestUnexpectedEnd: the report names a worker that ends by itself, and the others go on.
func TestUnexpectedEnd(t *testing.T) {
	r := startRun(t)
	r.cluster = &Cluster{Workers: []*Process{{Name: "worker-0"}, {Name: "worker-1"}, {Name: "worker-2", Dismissed: true}}}
	for _, p := range r.cluster.Workers[1:] {
		noError(t, r.handleMessage(t.Context(), Message{From: p, Ended: true}))
	}
	if d := r.report.Deaths; len(d) != 1 || !strings.Contains(d[0], "worker-1 ended unexpectedly") {
		t.Errorf("deaths %q, want that of worker-1", d)
	}
}

// TestReportJSON has the field names that --json promises.
func TestReportJSON(t *testing.T) {
	r := startRun(t)
	r.completeStep(t, 0, Event{Step: 8, Loss: 1.5})
	r.job = &rpcpb.JobInfo{State: rpcpb.JobState_JOB_STATE_SUCCEEDED, Generations: []*rpcpb.GenerationInfo{{Number: 1, Members: []string{"w0"}, FirstStep: 2, Reason: "why"}},
		Checkpoints: []*rpcpb.CheckpointInfo{{Step: 6, Directory: "step-6", StateDigest: "abc"}}}
	r.summarizeJob()
	r.report.Seconds = 0
	recovery := 1.5
	r.report.Faults = []*FaultCost{{Fault: "x", RecoverySeconds: &recovery}, {Fault: "y"}}
	r.report.Losses, r.report.Notes, r.report.Error = "run/loss.csv", []string{"no surfaces"}, "failed"
	got, err := json.Marshal(r.report)
	noError(t, err)
	const want = `{"steps":8,"final_loss":1.5,"state_digest":"abc","checkpoint":"store/step-6",` +
		`"generations":[{"number":1,"members":["w0"],"first_step":2,"reason":"why","at_s":0}],"seconds":0,"users_per_s":0,` +
		`"faults":[{"fault":"x","recovery_s":1.5},{"fault":"y"}],"losses":"run/loss.csv","notes":["no surfaces"],"error":"failed"}`
	if string(got) != want {
		t.Errorf("report\n%s\nwant\n%s", got, want)
	}
	var printed strings.Builder
	noError(t, r.report.Print(&printed))
	if !strings.HasSuffix(printed.String(), "\nnote          no surfaces\n") {
		t.Errorf("printed %s", printed.String())
	}
}

// TestPage: the page shows the cost of a fault, and the speed of regular steps as a straight line.
func TestPage(t *testing.T) {
	recovery := .25
	r := &Report{Steps: 100, Faults: []*FaultCost{{Fault: "kill:worker:1@5", RecoverySeconds: &recovery}, {Fault: "flip:worker:0@6", Missed: "why"}}}
	for step := range 100 {
		r.Trace = append(r.Trace, CompletedStep{
			At: time.Duration(step+1) * 70 * time.Millisecond, Users: 7, Workers: 3, Step: ringleader.Step(step + 1),
		})
	}
	var page bytes.Buffer
	noError(t, r.WritePage(&page))
	for _, want := range []string{"<td>kill:worker:1@5<td class=\"n\">0.250 s", "no effect: why"} {
		if !strings.Contains(page.String(), want) {
			t.Errorf("the page does not contain %q", want)
		}
	}
	if strings.Contains(page.String(), "%!") {
		t.Errorf("a wrong format:\n%s", page.String())
	}
	speed := averageSpeed(r.Trace)
	if n := len(speed.Steps); n < 10 || speed.Steps[n-1] != 100 {
		t.Fatalf("windows end at %v: want at least 10, up to the last step", speed.Steps)
	}
	for i, end := range speed.Steps {
		if x := speed.Values[i]; x < 99.99 || x > 100.01 || end < 100 && end != int64(1+(i+1)*speedSteps) {
			t.Errorf("window %d ends at step %d with %v users/s, want 100 users/s without a gap", i, end, x)
		}
	}
}
