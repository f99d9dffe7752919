package gateway

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// TestDownloadOfAPartialModel: the checkpoint has lost the file with the model's extra state.
func TestDownloadOfAPartialModel(t *testing.T) {
	folder := t.TempDir()
	noError(t, os.Mkdir(filepath.Join(folder, "step"), 0o755))
	noError(t, os.WriteFile(filepath.Join(folder, "step", checkpoints.OriginName), nil, 0o644))
	store, err := file.Open(folder)
	noError(t, err)
	defer store.Close()
	for _, c := range []struct {
		optimizer, query string
		status           int // 0: the download goes on
		says             string
	}{
		{job.OfProgram, "", http.StatusConflict, "To go on anyway: add waive=partial-model to the query"},
		{job.OfProgram, "waive=partial-model", 0, ""},
		{job.OfProgram, "waive=all", http.StatusBadRequest, "want partial-model"},
		{job.SGD, "", 0, ""},
		{job.SGD, "waive=partial-model", 0, "no such objection now"},
	} {
		spec, err := job.Parse([]byte("what: {program: {file: a.py}, steps: 1, optimizer: {name: "+c.optimizer+"}}"), "/")
		noError(t, err)
		text, err := job.Canonical(spec)
		noError(t, err)
		w := httptest.NewRecorder()
		err = checkWholeModel(w, httptest.NewRequest("GET", "/?"+c.query, nil), store, "step", &rpcpb.JobInfo{Spec: text}, true)
		got := &problem{Detail: w.Header().Get(warningHeader)}
		if err != nil {
			got = describeProblem(err)
		}
		if got.Status != c.status || !strings.Contains(got.Detail, c.says) || (got.Objections != nil) != (c.status == http.StatusConflict) {
			t.Errorf("%+v: %+v", c, *got)
		}
	}
}
