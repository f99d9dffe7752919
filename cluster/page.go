package cluster

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/ringleader-dev/ringleader/curves"
	"github.com/ringleader-dev/ringleader/gateway"
	"github.com/ringleader-dev/ringleader/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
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

// listCurves returns the loss of each step, the speed averaged over several steps, and the named
// sums and evaluations of a program.
func (r *Report) listCurves() []api.Curve {
	loss := api.Curve{Name: "loss"}
	for _, s := range r.Trace {
		if !s.Uncounted {
			loss.Steps, loss.Values = append(loss.Steps, int64(s.Step)), append(loss.Values, s.Loss)
		}
	}
	list := []api.Curve{loss, averageSpeed(r.Trace)}
	for _, s := range r.curves {
		if curves.IsScore(s.Name) {
			c := api.Curve{Name: s.Name, Values: s.Values}
			for _, step := range s.Steps {
				c.Steps = append(c.Steps, int64(step))
			}
			list = append(list, c)
		}
	}
	return list
}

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
	return atomicfile.WriteFile(filepath.Join(dir, pageFile), b.Bytes(), 0o666)
}
