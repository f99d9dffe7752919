package e2e

import (
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
)

// TestProgramOverHTTP submits a program by its text. Only a worker that allows programs runs it.
func TestProgramOverHTTP(t *testing.T) {
	python := pythontest.NumPy(t)
	address := findFreeAddress(t)
	d := startCoordinator(t, "--http", address)
	token := strings.TrimSpace(mustRun(t, "token", "issue", "--role", "submitter", "--name", "ci", "--token-file", d.flags[3]))
	post := func(path string, body any) map[string]any {
		text, err := json.Marshal(body)
		noError(t, err)
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+path, bytes.NewReader(text))
		noError(t, err)
		r.Header.Set("Authorization", "Bearer "+token)
		answer, err := http.DefaultClient.Do(r)
		noError(t, err)
		defer answer.Body.Close()
		var job map[string]any
		noError(t, json.NewDecoder(answer.Body).Decode(&job))
		if answer.StatusCode >= 300 {
			t.Fatalf("POST %s: %v", path, job)
		}
		return job
	}
	source, err := os.ReadFile("../../examples/programs/regression.py")
	noError(t, err)
	store := filepath.Join(d.dir, "store")
	what := map[string]any{"shards": 4, "epochs": 1, "program": map[string]any{
		"file": "regression.py", "source": string(source), "config": map[string]int{"inputs": 4, "width": 8}}}
	d.startWorker("w0", "cpu")
	id := post("/v1/jobs", map[string]any{"job": map[string]any{"name": "p", "what": what, "how": map[string]any{"store": store, "python": python}}})["id"].(string)
	wait := append([]string{"job", "watch", id}, d.flags...)
	if out, stderr, err := runProgram(t, wait...); err == nil || !strings.Contains(out+stderr, "--allow-programs") {
		t.Fatalf("a worker that allows no programs: %v\n%s%s", err, out, stderr)
	}
	who, err := user.Current() // who can read the interpreter
	noError(t, err)
	willing := *d
	willing.flags = append(slices.Clone(d.flags), "--allow-programs", "--program-user", who.Username)
	willing.startWorker("w1", "cpu")
	post("/v1/jobs/"+id+"/retry", nil)
	mustRun(t, wait...)
	var shown struct{ Step, Steps int }
	noError(t, json.Unmarshal([]byte(mustRun(t, append([]string{"job", "show", id, "--json"}, d.flags...)...)), &shown))
	if shown.Steps == 0 || shown.Steps != shown.Step {
		t.Errorf("a job of one epoch has ended at step %d of %d", shown.Step, shown.Steps)
	}
	if digestOf(t, store) == "" {
		t.Error("the store has no checkpoint")
	}
}
