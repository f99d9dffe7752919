package gateway

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/job"
)

// TestJobOverHTTP submits a job, looks at it in each way, controls it, and follows it to its end.
func TestJobOverHTTP(t *testing.T) {
	s := newSite(t, nil)
	j := s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("näme 🐋", "/store"), "Idempotency-Key", "nightly")
	id := j["id"].(string)
	if j["name"] != "näme 🐋" || j["state"] != "queued" {
		t.Errorf("job %v", j)
	}
	if again := s.want(http.StatusOK, "POST", "/v1/jobs", newJob("näme 🐋", "/store"), "Idempotency-Key", "nightly"); again["id"] != id {
		t.Errorf("the same request made job %v, want %s", again["id"], id)
	}
	s.want(http.StatusConflict, "POST", "/v1/jobs", newJob("other", "/other"), "Idempotency-Key", "nightly")
	s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("second", "/second"))
	page := s.want(http.StatusOK, "GET", "/v1/jobs?limit=1", "")
	if next := page["next"]; next == nil || s.want(http.StatusOK, "GET", fmt.Sprint("/v1/jobs?after=", next), "")["jobs"].([]any)[0].(map[string]any)["id"] != id {
		t.Errorf("second page after %v", page)
	}
	for _, path := range []string{"/v1/jobs/nightly", "/v1/jobs/" + id + "/series?name=loss&points=10", "/v1/workers", "/v1/queues", "/v1/coordinators", "/v1/openapi.json", "/livez", "/readyz"} {
		s.want(http.StatusOK, "GET", path, "")
	}
	for _, step := range []struct{ action, state string }{{"pause", "paused"}, {"pause", "paused"}, {"resume", "queued"}, {"cancel", "cancelled"}, {"retry", "queued"}, {"cancel", "cancelled"}} {
		if got := s.want(http.StatusOK, "POST", "/v1/jobs/nightly/"+step.action, ""); got["state"] != step.state {
			t.Errorf("%s: %v, want %s", step.action, got["state"], step.state)
		}
	}
	_, events := s.send("GET", "/v1/jobs/"+id+"/events", "")
	if !strings.Contains(events, "event: event\nid: 1\n") || !strings.Contains(events, `"state":"cancelled"`) {
		t.Errorf("events:\n%s", events)
	}
	last := ""
	for lines := bufio.NewScanner(strings.NewReader(events)); lines.Scan(); {
		if number, found := strings.CutPrefix(lines.Text(), "id: "); found {
			last = number
		}
	}
	s.want(http.StatusNoContent, "GET", "/v1/jobs/"+id+"/events", "", "Last-Event-ID", last)
}

// TestQueuesOverHTTP divides a cluster and moves a job to another queue.
func TestQueuesOverHTTP(t *testing.T) {
	s := newSite(t, nil)
	const settings = `{"weight": 2, "devices": {"cuda": {"guarantee": 8, "limit": 32}}}`
	for range 2 { // repeating a request is harmless
		if q := s.want(http.StatusOK, "PUT", "/v1/queues/ads", settings); fmt.Sprint(q) != "map[devices:map[cuda:map[guarantee:8 limit:32 used:0]] name:ads running:0 waiting:0 weight:2]" {
			t.Errorf("queue %v", q)
		}
	}
	id := fmt.Sprint(s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("x", "/store"))["id"])
	j := s.want(http.StatusOK, "PATCH", "/v1/jobs/"+id, `{"how": {"queue": "ads", "priority": 5, "workers": {"min": 2}}}`)
	how := j["spec"].(map[string]any)["how"].(map[string]any)
	if how["queue"] != "ads" || how["priority"] != 5. || how["workers"].(map[string]any)["min"] != 2. {
		t.Errorf("how %v", how)
	}
	s.want(http.StatusConflict, "DELETE", "/v1/queues/ads", "")
	if queues := s.want(http.StatusOK, "GET", "/v1/queues", "")["queues"].([]any); len(queues) != 2 || queues[1].(map[string]any)["waiting"] != 1. {
		t.Errorf("queues %v", queues)
	}
	if _, page := s.send("GET", "/workers", ""); !strings.Contains(page, "guarantee 8, limit 32") {
		t.Error("the page of the cluster lacks the queue")
	}
	s.want(http.StatusOK, "PATCH", "/v1/jobs/"+id, `{"how": {"queue": null}}`)
	s.want(http.StatusNoContent, "DELETE", "/v1/queues/ads", "")
}

// TestAnswersCanBeSentBack sends a queue, the "how" of a job and a whole job as the API has
// described them.
func TestAnswersCanBeSentBack(t *testing.T) {
	s := newSite(t, nil)
	encode := func(v any) string {
		text, err := json.Marshal(v)
		noError(t, err)
		return string(text)
	}
	q := s.want(http.StatusOK, "PUT", "/v1/queues/ads", `{"weight": 2, "devices": {"cuda": {"limit": 32}}}`)
	if again := s.want(http.StatusOK, "PUT", "/v1/queues/ads", encode(q)); encode(again) != encode(q) {
		t.Errorf("queue %v became %v", q, again)
	}
	spec := s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("x", "/store"), "Idempotency-Key", "x")["spec"].(map[string]any)
	how := spec["how"].(map[string]any)
	how["priority"] = 7
	if j := s.want(http.StatusOK, "PATCH", "/v1/jobs/x", encode(map[string]any{"how": how})); encode(j["spec"]) != encode(spec) {
		t.Errorf("spec %v became %v", spec, j["spec"])
	}
	how["store"] = "/other"
	s.want(http.StatusBadRequest, "PATCH", "/v1/jobs/x", encode(map[string]any{"how": how}))
	s.want(http.StatusCreated, "POST", "/v1/jobs", encode(map[string]any{"job": spec, "resume": "/store"}))
}

// TestBadRequests: each wrong request gets a clear answer, and none makes a job.
func TestBadRequests(t *testing.T) {
	s := newSite(t, nil)
	for _, c := range []struct {
		method, path, body string
		status             int
		want               string // in the detail
	}{
		{"POST", "/v1/jobs", `{"jobs": {}}`, 400, `unknown field "jobs"`},
		{"POST", "/v1/jobs", `{"job": 7}`, 400, "want an object with the fields of a job file"},
		{"POST", "/v1/jobs", ``, 400, "body: "},
		{"POST", "/v1/jobs", `{"job": {"name": "x", "what": {"data": "/data", "stepz": 3}}}`, 400, "did you mean steps?"},
		{"POST", "/v1/jobs", newJob("x", "relative"), 400, "how.store"},
		{"POST", "/v1/jobs", `{"job": "` + strings.Repeat("x", 2<<20) + `"}`, 413, "more than 1048576 bytes"},
		{"GET", "/v1/jobs?state=runing", "", 400, "queued, running"},
		{"GET", "/v1/jobs?limit=0", "", 400, "1 to 1000"},
		{"GET", "/v1/jobs/job-none", "", 404, "not found"},
		{"POST", "/v1/jobs/job-none/pause", "", 404, "not found"},
		{"POST", "/v1/jobs/job-none/stop", "", 404, "pause, resume, cancel, retry, keep or unkeep"},
		{"POST", "/v1/workers/w/drain", "", 404, "not attached"},
		{"POST", "/v1/workers/w/undrain", "", 404, "no drained worker"},
		{"PATCH", "/v1/jobs/job-none", `{"how": {"priority": 1}}`, 404, "not found"},
		{"PATCH", "/v1/jobs/job-none", `7`, 400, "want fields of a job"},
		{"PUT", "/v1/queues/ads", `{"weight": 0}`, 400, "want 1 to 1000"},
		{"PUT", "/v1/queues/ads", `{"weight": 1001}`, 400, "1 to 1000"},
		{"PUT", "/v1/queues/ads", `{"devices": {"tpu": {}}}`, 400, "allowed: cpu, cuda"},
		{"PUT", "/v1/queues/ads", `{"devices": {"cpu": {"guarantee": 3, "limit": 2}}}`, 400, "limit"},
		{"PUT", "/v1/queues/a%20b", `{}`, 400, "want"},
		{"DELETE", "/v1/queues/ads", "", 404, "ads"},
		{"DELETE", "/v1/jobs", "", 405, "want GET, POST"},
		{"PUT", "/v1/jobs/job-none", "", 405, "want GET, PATCH"},
		{"GET", "/v1/job", "", 404, "openapi.json"},
		{"GET", "/metrics", "", 404, "no metrics"},
	} {
		p := s.want(c.status, c.method, c.path, c.body)
		if detail := fmt.Sprint(p["detail"]); !strings.Contains(detail, c.want) || len(detail) > 2000 {
			t.Errorf("%s %s: %.300q, want %q", c.method, c.path, detail, c.want)
		}
	}
	if p := s.want(http.StatusBadRequest, "GET", "/v1/jobs?state=x", ""); p["field"] != "state" || p["value"] != "x" || p["allowed"] == nil {
		t.Errorf("problem %v, want field, value and allowed", p)
	}
	if jobs := s.want(http.StatusOK, "GET", "/v1/jobs", "")["jobs"].([]any); len(jobs) > 0 {
		t.Errorf("jobs %v, want none", jobs)
	}
}

// TestRights: the coordinators decide what a caller may do, by the caller's own token.
func TestRights(t *testing.T) {
	s := newSite(t, forTokens)
	s.token = s.newToken(identity.Submitter, "ann")
	id := fmt.Sprint(s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("x", "/store"))["id"])
	if _, page := s.send("GET", "/jobs/"+id, ""); !strings.Contains(page, "/cancel") {
		t.Error("the owner's page has no button to cancel")
	}
	for role, name := range map[identity.Role]string{identity.Viewer: "ann", identity.Submitter: "bob"} {
		s.token = s.newToken(role, name)
		s.want(http.StatusForbidden, "POST", "/v1/jobs/"+id+"/cancel", "")
		status, page := s.send("POST", "/jobs/"+id+"/cancel", "")
		if status != http.StatusForbidden || !strings.Contains(page, "Nothing was changed") {
			t.Errorf("%s cancels on a page: %d %s", role, status, page)
		}
		if _, page := s.send("GET", "/jobs/"+id, ""); strings.Contains(page, "/cancel") {
			t.Errorf("the page of %s %s has a button to cancel", role, name)
		}
	}
	if j := s.want(http.StatusOK, "GET", "/v1/jobs/"+id, ""); j["state"] != "queued" || j["owner"] != "ann" {
		t.Errorf("job %v, want it queued, of ann", j)
	}
	s.token = s.newToken(identity.Submitter, "ann")
	s.want(http.StatusOK, "POST", "/v1/jobs/"+id+"/cancel", "")
	if _, page := s.send("GET", "/jobs/"+id, ""); !strings.Contains(page, "/retry") || strings.Contains(page, "/cancel\"") {
		t.Error("the page of a cancelled job has no button to retry it, or one to cancel it")
	}
}

// TestNothingWithoutProof asks for every path of the description and every page without a token,
// and with tokens of no use here.
func TestNothingWithoutProof(t *testing.T) {
	s := newSite(t, forTokens)
	other := identity.New()
	stranger, _, err := other.NewToken(identity.Admin, "eve", "", farFuture())
	noError(t, err)
	paths := []string{"/", "/jobs", "/jobs/live", "/jobs/x", "/jobs/x/live", "/workers", "/workers/live", "/compare", "/v1/", "/other",
		"/metrics", "/v1/openapi.json", "/v1/jobs", "/v1/jobs/x", "/v1/jobs/x/events", "/v1/jobs/x/series", "/v1/jobs/x/logs", "/v1/workers", "/v1/queues", "/v1/coordinators"}
	for what, token := range map[string]string{"no token": "", "a text": "password", "another cluster's token": string(stranger)} {
		s.token = token
		for _, path := range paths {
			status, text := s.send("GET", path, "")
			if path == "/" && status == http.StatusSeeOther {
				continue // to /jobs
			}
			if status != http.StatusUnauthorized {
				t.Errorf("%s with %s: status %d: %.200s", path, what, status, text)
			}
			if what == "a text" && path == "/v1/jobs" && !strings.Contains(text, "want a person's token") {
				t.Errorf("%s with %s: %s", path, what, text)
			}
		}
	}
	s.token = ""
	s.want(http.StatusOK, "GET", "/livez", "")
	s.want(http.StatusOK, "GET", "/readyz", "")
}

// TestOtherSites: a page of another site cannot make a browser change the cluster, nor reach a
// person's own gateway under another name.
func TestOtherSites(t *testing.T) {
	s := newSite(t, nil)
	id := fmt.Sprint(s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("x", "/store"))["id"])
	s.want(http.StatusForbidden, "POST", "/v1/jobs/"+id+"/cancel", "", "Sec-Fetch-Site", "cross-site", "Origin", "https://evil.example")
	s.want(http.StatusForbidden, "GET", "/v1/jobs", "", "Host", "evil.example:80")
	if j := s.want(http.StatusOK, "GET", "/v1/jobs/"+id, ""); j["state"] != "queued" {
		t.Errorf("state %v, want queued", j["state"])
	}
}

// TestTextOfAProgram: each character of a program arrives as it was sent.
func TestTextOfAProgram(t *testing.T) {
	for _, text := range []string{"a\u0085b", "\x00\x7f\u009f\u00a0\u2028\ufeff\uffff\U0001F40B"} {
		source, _ := json.Marshal(text)
		body := submission{Job: fmt.Appendf(nil, `{"what": {"steps": 1, "program": {"file": "a.py", "source": %s}}}`, source)}
		req, err := body.makeRequest(t.Context(), nil)
		if err != nil {
			t.Errorf("%+q: %v", text, err)
		} else if spec, err := job.FromCanonical(req.Spec); err != nil || spec.What.Program.Source != text {
			t.Errorf("%+q arrives as %+q, %v", text, spec.What.Program.Source, err)
		}
	}
}
