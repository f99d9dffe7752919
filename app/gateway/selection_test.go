package gateway

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// TestCancelAndDeleteOverHTTP ends a sweep. No dry run and no wrong request changes a job.
func TestCancelAndDeleteOverHTTP(t *testing.T) {
	s := newSite(t, nil)
	for i, key := range []string{"tune:lr=1", "tune:lr=2", "other"} {
		s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("<b>x", fmt.Sprint("/store", i)), "Idempotency-Key", key)
	}
	wantStates := func(want string) {
		t.Helper()
		var states []string
		for _, j := range s.want(http.StatusOK, "GET", "/v1/jobs", "")["jobs"].([]any) {
			states = append(states, fmt.Sprint(j.(map[string]any)["state"]))
		}
		if got := strings.Join(states, " "); got != want {
			t.Fatalf("jobs are %q, want %q", got, want)
		}
	}
	wantPage := func(path, part string) {
		t.Helper()
		if _, page := s.send("GET", path, ""); !strings.Contains(page, part) || strings.Contains(page, "<b>x") {
			t.Errorf("%s lacks %q, or has a name as markup:\n%s", path, part, page)
		}
	}
	s.want(http.StatusOK, "POST", "/v1/cancellations", `{"sweep": "tune", "dry_run": true}`)
	s.want(http.StatusNotFound, "POST", "/v1/cancellations", `{"jobs": ["other", "typo"]}`)
	s.want(http.StatusConflict, "POST", "/v1/deletions", `{"sweep": "tune"}`)
	wantPage("/cancel?sweep=tune", "Cancel 2 jobs?")
	wantStates("queued queued queued")
	s.want(http.StatusOK, "POST", "/v1/cancellations", `{"sweep": "tune"}`)

	s.want(http.StatusOK, "POST", "/v1/deletions", `{"sweep": "tune", "dry_run": true}`)
	s.want(http.StatusOK, "DELETE", "/v1/jobs/tune:lr=1?dry_run=true", "")
	for _, bad := range [][3]string{
		{"DELETE", "/v1/jobs/tune:lr=1?dryrun=true"}, {"DELETE", "/v1/jobs/tune:lr=1?dry_run=1"}, {"DELETE", "/v1/jobs/tune:lr=1?dry_run"},
		{"DELETE", "/v1/jobs/tune:lr=1", `{"dry_run": true}`}, {"POST", "/v1/deletions?dry_run=true", `{"sweep": "tune"}`},
		{"POST", "/v1/deletions", `{"sweep": "tune", "dryrun": true}`}, {"POST", "/v1/deletions", `{}`},
		{"POST", "/v1/deletions", `{"sweep": "tune", "jobs": ["other"]}`},
		{"GET", "/v1/usage?from=march"}, {"GET", "/v1/usage?by=job"}, {"GET", "/v1/usage?from=2030-01-02&until=2030-01-01"},
	} {
		s.want(http.StatusBadRequest, bad[0], bad[1], bad[2])
	}
	wantPage("/delete?sweep=tune", "Delete 2 jobs?")
	wantStates("queued cancelled cancelled")
	s.want(http.StatusOK, "DELETE", "/v1/jobs/tune:lr=1", "")
	s.want(http.StatusOK, "POST", "/v1/deletions", `{"sweep": "tune"}`)
	wantStates("queued")
	s.want(http.StatusOK, "GET", "/v1/usage?by=person,queue", "")
	wantPage("/usage", "No job had workers")
}

func TestFormatHours(t *testing.T) {
	for hours, want := range map[float64]string{2.42e-4: "0.0002", 12.345678: "12.35", 9999.7: "10\u202f000"} {
		if got := formatHours(hours); got != want {
			t.Errorf("%g hours: %q, want %q", hours, got, want)
		}
	}
}
