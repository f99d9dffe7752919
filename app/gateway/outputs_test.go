package gateway

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
)

func TestOutputs(t *testing.T) {
	store, err := file.Open(t.TempDir())
	noError(t, err)
	const name, link, content = `plots/<b>50% "a"?.html`, "/outputs/plots%2F%3Cb%3E50%25%20%22a%22%3F.html", "<script>alert(1)</script>"
	noError(t, outputs.Put(t.Context(), store, name, strings.NewReader(content), int64(len(content))))
	noError(t, store.Put(t.Context(), "logs/w.jsonl", strings.NewReader(""), 0, nil, false))
	s := newSite(t, func(c *Config) {
		c.OpenStore = func(context.Context, string) (checkpoints.Store, error) { return store, nil }
	})
	id := s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("a", t.TempDir()), "Idempotency-Key", "a")["id"].(string)
	job := "/v1/jobs/" + id
	if list := s.want(http.StatusOK, "GET", job+"/outputs", "")["outputs"].([]any); len(list) != 1 || list[0].(map[string]any)["name"] != name {
		t.Errorf("list %v; want %q", list, name)
	}
	if _, page := s.send("GET", "/jobs/"+id, ""); !strings.Contains(page, job+link) || strings.Contains(page, "<b>50") {
		t.Errorf("the page lacks the link, or has the name as HTML:\n%s", page)
	}
	for _, path := range []string{link, strings.Replace(link, "%2F", "/", 1)} {
		if status, body := s.send("GET", job+path, ""); status != http.StatusOK || body != content {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
	for _, missing := range []string{"none", "..%2Flogs%2Fw.jsonl", "%00", ""} {
		s.want(http.StatusNotFound, "GET", job+"/outputs/"+missing, "")
	}
	request, err := http.NewRequestWithContext(t.Context(), "GET", s.url+job+link, nil)
	noError(t, err)
	request.Header.Set("Authorization", "Bearer "+s.token)
	answer, err := http.DefaultClient.Do(request)
	noError(t, err)
	defer answer.Body.Close()
	for header, want := range map[string]string{
		"Content-Type": "application/octet-stream", "Content-Disposition": "attachment;",
		"Content-Security-Policy": "sandbox;", "X-Content-Type-Options": "nosniff",
	} {
		if got := answer.Header.Get(header); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q; want %q", header, got, want)
		}
	}
}
