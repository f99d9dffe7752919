package gateway

import (
	"fmt"
	"html/template"
	"io"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job/jobview"
)

// Run is a finished run. Its page is a file, which loads nothing and has no scripts.
type Run struct {
	Job    api.Job
	Curves []api.Curve
	Faults []Fault // that were injected
	Notes  []string
}

// Fault is an injected fault and what it cost.
type Fault struct{ Name, Cost string }

// WritePage writes the run as the page that the gateway shows of a job. The file is passed on, so
// it hides credentials as for a viewer.
func (r *Run) WritePage(w io.Writer) error {
	style, err := staticFiles.ReadFile("static/app.css")
	if err != nil {
		return fmt.Errorf("write page of a run: %w", err)
	}
	shown := r.Job
	shown.Spec = []byte(printable.HideInJSON(string(jobview.HideProgram(shown.Spec))))
	v := struct {
		*jobView
		Faults []Fault
		Notes  []string
	}{newJobView(shown, r.Curves, time.Now()), r.Faults, r.Notes}
	v.Inline, v.Style = true, template.CSS(style)
	if err := templates().ExecuteTemplate(w, "run", v); err != nil {
		return fmt.Errorf("write page of a run: %w", err)
	}
	return nil
}
