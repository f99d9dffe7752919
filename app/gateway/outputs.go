package gateway

import (
	"errors"
	"io"
	"mime"
	"net/http"
	"net/url"
	"path"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// openJobStore opens the store of the job that a request names, and returns the job too.
func (g *Gateway) openJobStore(r *http.Request, s *session) (checkpoints.Store, *rpcpb.JobInfo, error) {
	j, err := s.Get(r.Context(), r.PathValue("id"))
	if err != nil {
		return nil, nil, err
	}
	store, err := g.openStore(r.Context(), s, j.Id)
	return store, j, err
}

// listOutputs returns the files that the evaluations of a job have written.
func (g *Gateway) listOutputs(r *http.Request, s *session) (any, error) {
	store, j, err := g.openJobStore(r, s)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	files, err := outputs.ListOfRun(r.Context(), store, int(j.Run))
	return map[string]any{"outputs": files}, err
}

// getOutput answers with one output. A program has written it, so browsers must only save it. The
// answer has no Content-Length, since an evaluation may replace the file at any time.
func (g *Gateway) getOutput(w http.ResponseWriter, r *http.Request, s *session) error {
	store, j, err := g.openJobStore(r, s)
	if err != nil {
		return err
	}
	defer store.Close()
	name := r.PathValue("name")
	body, err := outputs.Open(r.Context(), store, name)
	if errors.Is(err, checkpoints.ErrNotExist) {
		return refuse(http.StatusNotFound, "job %s has no output %.100q; /v1/jobs/%[1]s/outputs lists them", j.Id, name)
	} else if err != nil {
		return err
	}
	defer body.Close()
	h := w.Header()
	files, err := outputs.ListOfRun(r.Context(), store, int(j.Run))
	if err != nil {
		h.Add(warningHeader, printable.Escape("possibly written by a different run: "+err.Error()))
	}
	for _, f := range files {
		if f.Name == name && f.Warning != "" {
			h.Add(warningHeader, printable.Escape(f.Warning))
		}
	}
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": path.Base(name)}))
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'; frame-ancestors 'none'")
	h.Set("Cache-Control", "no-store")
	if r.Method == http.MethodHead {
		return nil
	}
	if _, err = io.Copy(patientWriter{w}, body); err != nil && r.Context().Err() == nil {
		g.Log.Warn("a download of an output was cut off", "job", j.Id, "error", err)
	}
	abortAnswer(err)
	return nil
}

// outputLink is an output on the page of its job.
type outputLink struct {
	outputs.File
	URL string
}

func linkOutputs(id string, files []outputs.File) (links []outputLink) {
	for _, f := range files {
		links = append(links, outputLink{f, "/v1/jobs/" + url.PathEscape(id) + "/outputs/" + url.PathEscape(f.Name)})
	}
	return links
}
