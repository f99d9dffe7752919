package coordinator

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func TestOthersSeeNoCredentials(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		spec, err := job.Parse([]byte(`
what:
  steps: 1
  program:
    file: train.py
    source: 'URL = "https://logs/a?day=1&token=hunter1"'
    config: {db: "postgres://ada:hunter2@db/logs", hf_token: hunter3, pad_token: "<pad>"}
how: {store: /stores/ada}`), "")
		if err != nil {
			t.Fatal(err)
		}
		text, err := job.Canonical(spec)
		if err != nil {
			t.Fatal(err)
		}
		ada, _ := c.person(identity.Submitter, "ada", "")
		submitted, err := ada.Submit(t.Context(), &rpcpb.SubmitJobRequest{Spec: text, Unpinned: true})
		if err == nil {
			_, err = ada.Control(t.Context(), submitted.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range []struct {
			role identity.Role
			name string
			sees int
		}{{identity.Viewer, "ada", 0}, {identity.Submitter, "bo", 0}, {identity.Submitter, "ada", 3}, {identity.Admin, "operator", 3}} {
			cl, _ := c.person(p.role, p.name, "")
			check := func(j *rpcpb.JobInfo, err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
				seen, err := job.FromCanonical(j.Spec)
				if err != nil || strings.Count(string(j.Spec), "hunter") != p.sees || !strings.Contains(string(seen.What.Program.Config), "pad\\u003e") {
					t.Errorf("%s %s sees %s: %v", p.role, p.name, j.Spec, err)
				}
			}
			check(cl.Get(t.Context(), submitted.Id))
			var watched *rpcpb.JobInfo
			err := cl.Watch(t.Context(), submitted.Id, func(j *rpcpb.JobInfo) error { watched = j; return nil })
			check(watched, err)
		}
	})
}

func TestNoOneSeesCredentialsInEvents(t *testing.T) {
	const text = "fetch https://reader:hunter2@index/simple: 401"
	j := &rpcpb.JobInfo{Reason: text, Events: []*rpcpb.Event{{Text: text}}, Generations: []*rpcpb.GenerationInfo{{Reason: text}}}
	hideInAnswer(state.New().View(), identity.Caller{Role: identity.Admin}, &rpcpb.ListJobsResponse{Jobs: []*rpcpb.JobInfo{j}})
	if got := j.String(); strings.Count(got, "****@index") != 3 {
		t.Error(got)
	}
}

// TestViewersSeeNoKeyOfAnArchivedJob: the state keeps such a job's error, but not its program.
func TestViewersSeeNoKeyOfAnArchivedJob(t *testing.T) {
	j := &rpcpb.JobInfo{Archived: true, Reason: "ValueError: bad key a1b2c3d4e5f6a7b8c9d0e1f2"}
	hideInAnswer(state.New().View(), identity.Caller{Role: identity.Viewer}, &rpcpb.ListJobsResponse{Jobs: []*rpcpb.JobInfo{j}})
	if want := "ValueError: bad key ****"; j.Reason != want {
		t.Errorf("a viewer sees %q; expected %q", j.Reason, want)
	}
}

func TestPlacesHaveNoCredentials(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		for url, want := range map[string]codes.Code{
			"s3://key:hunter2/a+b@bucket/run":                  codes.InvalidArgument,
			"s3://key:12/hunter2@bucket/run":                   codes.InvalidArgument,
			"s3://key:/hunter2@bucket":                         codes.InvalidArgument,
			"s3://bucket/run?X-Amz-Signature=hunter2":          codes.InvalidArgument,
			"s3://bucket/run?a=1&X-Amz-Security-Token=hunter2": codes.InvalidArgument,
			"s3://bucket/ada@example.org/12:00/why?lr=1":       codes.OK,
			"file:///runs/ada@example.org/12:00":               codes.OK,
		} {
			for field, set := range map[string]func(*job.Spec){
				"how.store":       func(s *job.Spec) { s.How.Store = url },
				"what.data":       func(s *job.Spec) { s.What.Data = url },
				"what.start.from": func(s *job.Spec) { s.What.Start.From = url },
				"resume":          func(*job.Spec) {},
			} {
				req := &rpcpb.SubmitJobRequest{Spec: newSpec(t, set), Unpinned: true}
				if field == "resume" {
					req.ResumeUrl = url
				}
				j, err := c.tool.Submit(t.Context(), req)
				c.wantCode(field+" "+url, want, err)
				if err == nil {
					c.controlJob(j.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
				} else if !strings.Contains(err.Error(), field+" has") || strings.Contains(err.Error(), "hunter2") {
					t.Errorf("%s %s: %v; want the field without its value", field, url, err)
				}
			}
		}
	})
}

// TestNoOneSeesNamesOfParts submits a stream as 0.5 did, with a signed address in its sample.
func TestNoOneSeesNamesOfParts(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		j := c.submitJob("", newSpec(t, func(s *job.Spec) {
			s.What.Program = job.Program{File: "/train.py", Source: "pass", Examples: 64, Stream: true, DataSample: "64:1a2b a%3Fsig=hunter=0"}
			s.What.Data, s.What.Model, s.What.Loss, s.What.Negatives = "", recspec.Model{}, recspec.Loss{}, recspec.Negatives{}
		}))
		for _, shown := range []*rpcpb.JobInfo{j, c.getJob(j.Id)} {
			if spec := string(shown.Spec); strings.Contains(spec, "hunter") || !strings.Contains(spec, `"64:1a2b"`) {
				t.Errorf("the job is shown as %s", spec)
			}
		}
	})
}
