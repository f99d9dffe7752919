package gateway

import (
	"cmp"
	"mime"
	"net/http"

	"github.com/ringleader-dev/ringleader/job"
)

// getProject answers with the files that have travelled with a job, as a zip file.
func (g *Gateway) getProject(w http.ResponseWriter, r *http.Request, s *session) error {
	j, err := s.Get(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	spec, err := job.FromCanonical(j.Spec)
	if err != nil {
		return err
	}
	archive := cmp.Or(spec.What.Program.Archive, j.StoredFiles.GetArchive())
	if archive == "" {
		return refuse(http.StatusNotFound, "job %s has no project", j.Id)
	}
	answer := &zipAnswer{w: w, name: j.Id + "-project.zip"}
	err = s.ReadProject(r.Context(), archive, answer)
	if !answer.begun {
		return err
	}
	if err != nil && r.Context().Err() == nil {
		g.Log.Warn("a download of a project was cut off", "job", j.Id, "error", err)
	}
	abortAnswer(err)
	return nil
}

// zipAnswer sends the headers of a download with its first bytes, so that an earlier error gets an
// answer of its own.
type zipAnswer struct {
	w     http.ResponseWriter
	name  string
	begun bool
}

func (a *zipAnswer) Write(part []byte) (int, error) {
	if h := a.w.Header(); !a.begun {
		h.Set("Content-Type", "application/zip")
		h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": a.name}))
		h.Set("Cache-Control", "no-store")
		a.begun = true
	}
	return patientWriter{a.w}.Write(part)
}
