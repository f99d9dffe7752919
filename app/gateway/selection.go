package gateway

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// selection is the body of the requests that cancel or delete several jobs.
type selection struct {
	Jobs   []string `json:"jobs"`
	Sweep  string   `json:"sweep"`
	Owner  string   `json:"owner"`
	DryRun bool     `json:"dry_run"`
}

func (b selection) chosen() client.Selection {
	return client.Selection{Jobs: b.Jobs, Sweep: b.Sweep, Owner: b.Owner}
}

// readSelection reads a body. A parameter that is ignored may be a dry_run, so it is an error.
func readSelection(r *http.Request) (b selection, _ error) {
	if ignored := findIgnored(r.Pattern, r.URL.RawQuery); len(ignored) > 0 {
		return b, ignored[0]
	}
	if id := r.PathValue("id"); id != "" {
		if r.ContentLength != 0 {
			return b, refuse(http.StatusBadRequest, "the request has a body; want none, and dry_run in the query")
		}
		q := r.URL.Query()
		if q.Has("dry_run") && q.Get("dry_run") == "" {
			return b, refuseValue("dry_run", "", "true or false")
		}
		dryRun, err := readSwitch(q, "dry_run")
		return selection{Jobs: []string{id}, DryRun: dryRun}, err
	}
	err := readBody(r, &b, `{"jobs": [ID, ...], "dry_run": true} or {"sweep": KEY}`)
	return b, err
}

func cancelJobs(r *http.Request, s *session) (any, error) {
	b, err := readSelection(r)
	if err != nil {
		return nil, err
	}
	jobs, err := s.CancelJobs(r.Context(), b.chosen(), b.DryRun)
	return map[string]any{"jobs": api.DescribeJobs(jobs)}, err
}

// deletionLimit is how long a request waits for the end of a deletion.
const deletionLimit = 15 * time.Second

// deleteSelection plans a deletion, and makes it unless it is a dry run. pending says why the jobs
// are not gone yet, or is empty.
func deleteSelection(ctx context.Context, s *session, b selection) (_ []api.Deletion, pending string, _ error) {
	plan, err := s.PlanDeletion(ctx, b.chosen())
	if err == nil && !b.DryRun {
		ctx, cancel := context.WithTimeout(ctx, deletionLimit)
		defer cancel()
		if err = s.DeleteJobs(ctx, plan); errors.Is(err, client.ErrDeleting) {
			if ctx.Err() != nil {
				err = client.ErrDeleting
			}
			pending, err = err.Error(), nil
		}
	}
	return api.DescribeDeletions(plan), pending, err
}

func deleteJobs(w http.ResponseWriter, r *http.Request, s *session) error {
	b, err := readSelection(r)
	if err != nil {
		return err
	}
	list, pending, err := deleteSelection(r.Context(), s, b)
	if err != nil {
		return err
	}
	if pending != "" {
		writeJSON(w, http.StatusAccepted, map[string]any{"deletions": list, "pending": pending})
	} else {
		writeJSON(w, http.StatusOK, map[string]any{"deletions": list})
	}
	return nil
}

// selectionView is the page that asks before jobs are cancelled or deleted, and then shows the
// outcome. Its form names the jobs that it has shown, not their sweep.
type selectionView struct {
	frame
	Done      bool
	Jobs      []api.Job
	Skipped   int // chosen jobs that have ended, and are not cancelled
	Deletions []api.Deletion
	Size      string
}

// readPageSelection reads the query of a GET, which is a dry run, or the form of a POST.
func readPageSelection(r *http.Request) (selection, error) {
	if err := r.ParseForm(); err != nil {
		return selection{}, refuse(http.StatusBadRequest, "form: %v", err)
	}
	b := selection{Jobs: r.Form["job"], Sweep: r.Form.Get("sweep"), Owner: r.Form.Get("owner"), DryRun: r.Method != http.MethodPost}
	if len(b.Jobs) == 0 && b.Sweep == "" && b.Owner == "" {
		return b, refuse(http.StatusBadRequest, "No job is chosen. Tick some in the list of jobs.")
	}
	return b, nil
}

func (g *Gateway) showDeletion(w http.ResponseWriter, r *http.Request, s *session) error {
	b, err := readPageSelection(r)
	if err != nil {
		return err
	}
	v := selectionView{frame: g.newFrame(s, "Delete jobs", "jobs"), Done: !b.DryRun}
	if v.Deletions, v.Problem, err = deleteSelection(r.Context(), s, b); err != nil {
		return err
	}
	v.Size = printable.Bytes(api.SumRemoved(v.Deletions))
	return writePage(w, http.StatusOK, "delete", v)
}

func (g *Gateway) showCancellation(w http.ResponseWriter, r *http.Request, s *session) error {
	b, err := readPageSelection(r)
	if err != nil {
		return err
	}
	chosen := b.chosen()
	chosen.SkipsEnded = true // jobs end while a person ticks boxes
	jobs, err := s.CancelJobs(r.Context(), chosen, b.DryRun)
	if err != nil && len(jobs) == 0 {
		return err
	}
	v := selectionView{frame: g.newFrame(s, "Cancel jobs", "jobs"), Done: !b.DryRun, Jobs: api.DescribeJobs(jobs)}
	if err != nil {
		v.Problem = "Not all jobs are cancelled. " + describeProblem(err).Detail
	} else if len(b.Jobs) > 0 {
		v.Skipped = len(slices.Compact(slices.Sorted(slices.Values(b.Jobs)))) - len(jobs)
	}
	return writePage(w, http.StatusOK, "cancel", v)
}
