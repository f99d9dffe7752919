package mlflow

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// tracker is a tracking server with the calls and limits of MLflow that an export depends on.
type tracker struct {
	experiments map[string]string // id by name
	runs        map[string]string // id by tag ringleader.run
	points      map[string]bool
	parameters  map[string]string
	finished    int
	status      Status
	calls       int
	failAt      int // the call that gets status 500; 0: none
}

func (m *tracker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error_code": %q, "message": "no luck"}`, code)
	}
	if user, password, _ := r.BasicAuth(); user != "ann" || password != "secret" {
		refuse(http.StatusUnauthorized, "UNAUTHENTICATED")
		return
	}
	if m.calls++; m.calls == m.failAt {
		refuse(http.StatusInternalServerError, "INTERNAL_ERROR")
		return
	}
	var q struct {
		batch
		Name   string   `json:"name"`
		Status Status   `json:"status"`
		Filter string   `json:"filter"`
		Own    []entry  `json:"tags"`
		IDs    []string `json:"experiment_ids"`
	}
	if err := json.NewDecoder(r.Body).Decode(&q); (err == nil) != (r.Method == http.MethodPost) {
		refuse(http.StatusBadRequest, "only a POST has a body")
		return
	}
	answer := map[string]any{}
	switch strings.TrimPrefix(r.URL.Path, "/base/api/2.0/mlflow/") {
	case "experiments/get-by-name":
		id, ok := m.experiments[r.URL.Query().Get("experiment_name")]
		if !ok {
			refuse(http.StatusNotFound, "RESOURCE_DOES_NOT_EXIST")
			return
		}
		answer["experiment"] = map[string]string{"experiment_id": id}
	case "experiments/create":
		m.experiments[q.Name] = fmt.Sprint(len(m.experiments) + 1)
	case "runs/search":
		for tag, id := range m.runs {
			if q.Filter == "tags.`ringleader.run` = '"+tag+"'" {
				answer["runs"] = []any{map[string]any{"info": map[string]string{"run_id": id}}}
			}
		}
	case "runs/create":
		id := fmt.Sprintf("run-%d", len(m.runs))
		m.runs[q.Own[0].Value] = id
		answer["run"] = map[string]any{"info": map[string]string{"run_id": id}}
	case "runs/log-batch":
		if len(q.Metrics)+len(q.Parameters)+len(q.Own) > 1000 || len(q.Parameters) > 100 || len(q.Own) > 100 {
			refuse(http.StatusBadRequest, "INVALID_PARAMETER_VALUE")
			return
		}
		for _, p := range q.Metrics {
			m.points[fmt.Sprint(q.RunID, p)] = true
		}
		for _, p := range q.Parameters {
			m.parameters[p.Key] = p.Value
		}
	case "runs/update":
		m.finished++
		m.status = q.Status
	default:
		http.NotFound(w, r)
		return
	}
	_ = json.NewEncoder(w).Encode(answer)
}

// TestExport: an export that fails at any call gives a clear error without the password, and the
// next one completes the same run.
func TestExport(t *testing.T) {
	run := Run{Experiment: "shop & co", Status: Failed, Name: "x", ID: "0123abcd", Parameters: map[string]string{}, Tags: map[string]string{"a:b": "c"}}
	for i := range 150 {
		run.Parameters[fmt.Sprintf("what.p%03d", i)] = "v"
	}
	loss := curves.Series{Name: "auc_a:b"}
	for s := range ringleader.Step(2500) {
		loss.Steps, loss.Times, loss.Values = append(loss.Steps, s), append(loss.Times, float64(s)), append(loss.Values, .5)
	}
	run.Curves = []curves.Series{loss}
	m := &tracker{experiments: map[string]string{}, runs: map[string]string{}, points: map[string]bool{}, parameters: map[string]string{}}
	web := httptest.NewServer(m)
	defer web.Close()
	at, err := Parse(strings.Replace(web.URL, "//", "//ann:secret@", 1) + "/base/")
	if err != nil {
		t.Fatal(err)
	}
	for m.failAt = 1; ; m.failAt++ {
		m.calls = 0
		id, err := Server{URL: at}.Export(t.Context(), run)
		if m.calls < m.failAt {
			if err != nil || id != "run-0" || m.finished != 1 || m.status != Failed {
				t.Errorf("run %q, %v, finished %d times as %s", id, err, m.finished, m.status)
			}
			break
		}
		if refused := (*statusError)(nil); !errors.As(err, &refused) || refused.Status != 500 || !strings.HasSuffix(err.Error(), "with status 500: no luck") {
			t.Fatalf("call %d fails: %v", m.failAt, err)
		}
	}
	if len(m.runs) != 1 || len(m.points) != 2500 || len(m.parameters) != 150 {
		t.Errorf("%d runs, %d points, %d parameters", len(m.runs), len(m.points), len(m.parameters))
	}
	if _, err := (Server{URL: &url.URL{Scheme: "http", Host: at.Host, User: url.UserPassword("ann", "wrong")}}).Export(t.Context(), run); err == nil || strings.Contains(err.Error(), "wrong") {
		t.Errorf("with a wrong password: %v", err)
	}
}
