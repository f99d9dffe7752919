package local

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// pageFile is the file in the directory of a run that shows the run.
const pageFile = "report.html"

// WritePage writes the report as an HTML page. The page loads nothing from elsewhere and has no
// scripts.
func (r *Report) WritePage(w io.Writer) error {
	page := gateway.Run{Job: r.describeJob(), Curves: r.listCurves(), Notes: r.Notes}
	for _, f := range r.Faults {
		cost := "–"
		if f.Missed != "" {
			cost = "no effect: " + f.Missed
		} else if f.RecoverySeconds != nil {
			cost = fmt.Sprintf("%.3f s", *f.RecoverySeconds)
		}
		page.Faults = append(page.Faults, gateway.Fault{Name: f.Fault, Cost: cost})
	}
	return page.WritePage(w)
}

// describeJob returns the job of the run as the coordinators described it last, or else what the
// report knows.
func (r *Report) describeJob() api.Job {
	if r.job != nil {
		j := api.DescribeJob(r.job)
		j.Reason = cmp.Or(r.Error, j.Reason)
		if j.Ended.IsZero() {
			j.Ended = j.Submitted.Add(time.Duration(r.Seconds * float64(time.Second)))
		}
		return j
	}
	end := time.Now()
	j := api.Job{
		Name: fmt.Sprintf("A run of %d steps", r.Steps), State: "succeeded", Reason: "succeeded",
		Step: int64(r.Steps), Ended: end, Submitted: end.Add(-time.Duration(r.Seconds * float64(time.Second))),
	}
	if r.Error != "" {
		j.State, j.Reason = "failed", r.Error
	}
	for _, g := range r.Generations {
		j.Generations = append(j.Generations, api.Generation{
			Number: g.Number, Members: g.Members, FirstStep: g.FirstStep, Reason: g.Reason,
			Created: j.Submitted.Add(time.Duration(g.AtSeconds * float64(time.Second))),
		})
	}
	return j
}

// readCurves returns the stored curves of a job's run. isNew says that the job has begun that run.
// After an error, the page has fewer curves.
func readCurves(ctx context.Context, stores open.Stores, how job.How, j *rpcpb.JobInfo, isNew bool) []curves.Series {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(how.Deadlines.Store))
	defer cancel()
	store, err := stores.OpenStore(ctx, how.Store)
	if err != nil {
		return nil
	}
	defer store.Close()
	var began time.Time
	if isNew {
		began = time.UnixMilli(j.SubmittedMs)
	}
	stored, _ := curves.ReadRunSince(ctx, store, int(j.Run), began)
	return stored
}

// listCurves returns the curves that the dashboard shows, which cover the whole run. If the store
// lacks the loss or the speed, the steps of this command stand in.
func (r *Report) listCurves() (list []api.Curve) {
	for _, s := range r.curves {
		s = s.Reduce(pagePoints)
		c := api.Curve{Name: s.Name, Values: s.Values}
		for _, step := range s.Steps {
			c.Steps = append(c.Steps, int64(step))
		}
		list = append(list, c)
	}
	loss := api.Curve{Name: "loss"}
	for _, s := range r.Trace {
		if !s.Uncounted {
			loss.Steps, loss.Values = append(loss.Steps, int64(s.Step)), append(loss.Values, s.Loss)
		}
	}
	for _, traced := range []api.Curve{loss, averageSpeed(r.Trace)} {
		if !slices.ContainsFunc(list, func(c api.Curve) bool { return c.Name == traced.Name }) {
			list = append(list, traced)
		}
	}
	return list
}

// pagePoints bounds the points of each stored curve on the page.
const pagePoints = 2000

// A window of the speed curve has at least speedSteps steps, so that the curve shows the speed of
// the gang and not the jitter of single steps. The curve of a long run has up to speedWindows
// windows.
const (
	speedSteps   = 5
	speedWindows = 64
)

// averageSpeed returns the users per second in windows of equally many steps. Each window begins
// and ends with the completion of a step. Windows of equal duration would differ by a whole step.
func averageSpeed(trace []CompletedStep) api.Curve {
	speed := api.Curve{Name: "users_per_s"}
	intervals := len(trace) - 1
	size := max(speedSteps, (intervals+speedWindows-1)/speedWindows)
	for first := 0; first < intervals; {
		last := first + size
		if intervals-last < size {
			last = intervals // the last window also takes the rest
		}
		speed.Steps = append(speed.Steps, int64(trace[last].Step))
		speed.Values = append(speed.Values, usersPerSecond(trace[first:last+1]))
		first = last
	}
	return speed
}

func (r *Report) writePageFile(dir string) error {
	var b bytes.Buffer
	if err := r.WritePage(&b); err != nil {
		return err
	}
	file := filepath.Join(dir, pageFile)
	if err := atomicfile.WriteFile(file, b.Bytes(), 0o666); err != nil {
		return err
	}
	r.page = file
	return nil
}
