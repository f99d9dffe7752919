package gateway

import (
	"cmp"
	"html/template"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// frame is what all pages have.
type frame struct {
	Title, Tab string
	Person     string // name of the caller; empty before the login
	CanLeave   bool   // the person can sign out
	CanSteer   bool   // the person may change the job of the page, or some jobs
	Live       string // path of the page's event stream; empty: the page does not change
	Problem    string
	Inline     bool // the page is a file: it has its style in itself and loads nothing
	Style      template.CSS
}

// jobView is the page of a job.
type jobView struct {
	frame
	Job      api.Job
	SameBits []api.Job // other jobs with the same digest
	specText
	Ended     bool
	Forgotten bool // the job is archived, and has no record
	Files     filesView
	Left      string // time until the end, or the time that the job took
	Speed     float64
	Computing float64 // share of a step; 0: unknown
	jobKind
	Generation  uint64
	Best        string // value of the metric
	Plots       []plot
	Lanes       *lanes
	History     []historyLine
	Checkpoints []api.Checkpoint // newest first
	Data        plotData
}

type historyLine struct {
	api.Event
	Fault bool
}

// stepMark is a mark of a plot: a generation began at the step.
type stepMark struct {
	Step  int64  `json:"step"`
	Text  string `json:"text"`
	Fault bool   `json:"fault"`
}

// plotData is what the script of a page needs to draw the curves.
type plotData struct {
	Curves []namedCurve `json:"curves"`
	Marks  []stepMark   `json:"marks"`
}

type namedCurve struct {
	api.Curve
	Label string `json:"label"` // of the job, on a page with several
}

// shownEvents is the number of lines of the history on a page. A leader sends as many with each
// change.
const shownEvents = 100

// titles are the curves of a job's page, in order. Others follow under their own names.
var titles = []struct{ name, title string }{
	{"loss", "Loss"}, {"users_per_s", "Users per second"}, {"recall@10", "Recall@10"},
	{"learning_rate", "Learning rate"}, {"gradient_norm", "Norm of the gradient"},
	{"worker_seconds", "Worker seconds of a step"}, {"recall@10_new_only", "Recall@10, new items only"},
}

func newJobView(j api.Job, curves []api.Curve, now time.Time) *jobView {
	v := &jobView{Job: j, Ended: api.HasEnded(j.State), Lanes: drawLanes(&j, now), Best: formatBest(j, true)}
	v.Title, v.Forgotten = j.Name, j.Archived && len(j.Spec) == 0
	if n := len(j.Generations); n > 0 {
		v.Generation = j.Generations[n-1].Number
	}
	if p := j.Progress; p != nil && j.Gang() != nil {
		if v.Speed = p.UsersPerS; p.Generation == v.Generation && j.ReasonDetail.Kind != history.KindWaiting {
			v.Computing = p.ComputeShare
		}
	}
	v.Left = timeLeft(&j)
	if v.Ended {
		v.Left = formatDuration(j.Ended.Sub(j.Submitted))
	}
	for _, e := range slices.Backward(j.Events[max(0, len(j.Events)-shownEvents):]) {
		v.History = append(v.History, historyLine{e, e.Fault})
	}
	v.Checkpoints = slices.Clone(j.Checkpoints)
	slices.Reverse(v.Checkpoints)
	v.Data.Marks = markGenerations(&j)
	steps := spanSteps(curves)
	for _, c := range orderCurves(curves) {
		v.Plots = append(v.Plots, newPlot(c.Name, c.Name == "loss", []api.Curve{c}, steps, v.Data.Marks))
		v.Data.Curves = append(v.Data.Curves, namedCurve{Curve: c})
	}
	v.specText = showSpec(j.Spec)
	v.HasProject = v.HasProject || j.StoredFiles > 1
	v.jobKind = readKind(j)
	v.titlePlots(v.Plots)
	v.orderPlots(v.Plots)
	return v
}

func markGenerations(j *api.Job) (marks []stepMark) {
	for i, g := range j.Generations {
		if i > 0 || g.FirstStep > 0 {
			marks = append(marks, stepMark{g.FirstStep, g.Reason, followsFault(g)})
		}
	}
	return marks
}

// orderCurves returns the curves that have points, in the order of titles. Ends of intervals are
// left out.
func orderCurves(all []api.Curve) []api.Curve {
	shown := slices.DeleteFunc(slices.Clone(all), func(c api.Curve) bool {
		return len(c.Steps) == 0 || strings.HasSuffix(c.Name, curves.Low) || strings.HasSuffix(c.Name, curves.High)
	})
	slices.SortStableFunc(shown, func(a, b api.Curve) int { return cmp.Compare(placeOf(a.Name), placeOf(b.Name)) })
	return shown
}

// placeOf returns the index of a curve in titles, and len(titles) for other curves.
func placeOf(name string) int {
	for i, t := range titles {
		if t.name == name {
			return i
		}
	}
	return len(titles)
}

// compareNames orders the names of curves as titles does, and the others behind.
func compareNames(a, b string) int {
	return cmp.Or(cmp.Compare(placeOf(a), placeOf(b)), strings.Compare(a, b))
}

func titleOf(name string) string {
	if i := placeOf(name); i < len(titles) {
		return titles[i].title
	}
	return name
}

// timeLeft estimates when a training job ends. It returns an empty text if that is unknown.
func timeLeft(j *api.Job) string {
	if j.State != "running" || j.Steps == 0 || j.Progress == nil || j.Progress.StepSeconds <= 0 {
		return ""
	}
	return formatDuration(time.Duration(float64(j.Steps-j.Step) * j.Progress.StepSeconds * float64(time.Second)))
}

// findSameBits returns the other jobs that compute the same numbers, which their digest says once a
// worker has read the data.
func findSameBits(j *api.Job, jobs []*rpcpb.JobInfo) (same []api.Job) {
	for _, other := range jobs {
		if other.JobDigest == j.JobDigest && other.Id != j.ID && len(other.Generations) > 0 &&
			len(j.Generations) > 0 && len(same) < maxCompared {
			same = append(same, api.DescribeJob(other))
		}
	}
	return same
}

// maySteer reports whether the coordinators would let the caller control the job.
func maySteer(s *session, j *rpcpb.JobInfo) bool { return isOwner(s, j.Owner) }

// isOwner reports whether the caller has the rights of a job's owner.
func isOwner(s *session, owner string) bool {
	return s.role == identity.Admin || s.role == identity.Submitter && s.name == owner
}
