package gateway

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/checkpoints/runlog"
)

// TestLogsAreFollowed ends a job after its first line was read. The answer must have the last line
// too, and end.
func TestLogsAreFollowed(t *testing.T) {
	var s *site
	began := time.Now()
	s = newSite(t, func(c *Config) {
		c.ReadLogs = func(_ context.Context, j api.Job, _ string, after time.Time) ([]runlog.Line, error) {
			if after.IsZero() {
				s.want(http.StatusOK, "POST", "/v1/jobs/"+j.ID+"/cancel", "")
				return []runlog.Line{{Time: began, Message: "first"}}, nil
			}
			return []runlog.Line{{Time: after.Add(1), Message: "last"}}, nil
		}
	})
	s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("x", "/store"), "Idempotency-Key", "x")
	status, text := s.send("GET", "/v1/jobs/x/logs?follow=true", "")
	if status != http.StatusOK || strings.Count(text, "\n") != 2 || !strings.Contains(text, "last") {
		t.Errorf("status %d:\n%s", status, text)
	}
	s.want(http.StatusBadRequest, "GET", "/v1/jobs/x/logs?follow=maybe", "")
}
