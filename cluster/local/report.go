package local

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/inputs"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Report describes a run. `ringleader local --json` writes it.
type Report struct {
	Steps     ringleader.Step `json:"steps"`
	FinalLoss float64         `json:"final_loss"`
	// steps whose sums needed a second pass: what.reduction exact32, exact24 and exact16
	Widened     int64  `json:"widened_steps,omitempty"`
	StateDigest string `json:"state_digest"`
	Checkpoint  string `json:"checkpoint"`
	// the checkpoint that keep_best keeps first; nil if none has a score
	Best *api.Checkpoint `json:"best,omitempty"`
	// the lowest and the highest pass of the shards over a stream that has not ended, from 1 on
	Passes      []int64      `json:"passes,omitempty"`
	Generations []Generation `json:"generations"`
	Seconds     float64      `json:"seconds"` // since the job was submitted
	UsersPerS   float64      `json:"users_per_s"`
	Faults      []*FaultCost `json:"faults"`
	Losses      string       `json:"losses,omitempty"` // file with the loss of each step
	// the processes that ended without being told to, each with its signal or its error
	Deaths []string `json:"deaths,omitempty"`
	// Options.Notes, and then those of the workers
	Notes []string `json:"notes,omitempty"`
	Error string   `json:"error,omitempty"`

	Trace     []CompletedStep `json:"-"`
	Addresses []string        `json:"-"` // of the coordinators
	Killed    []string        `json:"-"` // processes that did not end when they were told to

	recalled    bool            // FinalLoss is that of an earlier command
	lacksLoss   bool            // the run made no step, and found no record of the last one
	noun        string          // of UsersPerS; empty means "users"
	curves      []curves.Series // from the store
	page        string          // the file of WritePage; empty: none was written
	warnings    []string        // the Notes that are warnings about the job's files or its start
	workerNotes int             // the last of Notes, which Print mostly leaves to the progress
	job         *rpcpb.JobInfo  // as the coordinators described it last; nil: no job was submitted
}

// Generation is a generation of the job's gang.
type Generation struct {
	Number    uint64   `json:"number"`
	Members   []string `json:"members"`
	FirstStep int64    `json:"first_step"`
	Reason    string   `json:"reason"`
	AtSeconds float64  `json:"at_s"` // since the job was submitted
	// RingTransport is auto or grpc. It is missing if the gang exchanges no gradients.
	RingTransport string `json:"ring_transport,omitempty"`
}

// FaultCost is the effect of one fault that a Hook injected.
type FaultCost struct {
	Fault string `json:"fault"`
	// RecoverySeconds is the time from the fault to the next completed step. For a worker that
	// joins: from its attachment to the first step that includes it. For a coordinator: the longest
	// time between two steps in the 5 s after the fault. Nil: no step followed.
	RecoverySeconds *float64 `json:"recovery_s,omitempty"`
	// Missed says why the fault had no effect, if that is no error.
	Missed string `json:"missed,omitempty"`
}

// CompletedStep is a step of the run, without repetitions after a fault.
type CompletedStep struct {
	At        time.Duration // since the job was submitted
	Users     int64
	Workers   int
	Step      ringleader.Step
	Loss      float64
	Uncounted bool // see worker.StepReport
}

// NewReport returns the report of a run that has not begun.
func NewReport() *Report { return &Report{Generations: []Generation{}, Faults: []*FaultCost{}} }

func (r *Report) addStep(at time.Duration, e Event) {
	r.Steps, r.FinalLoss = e.Step, e.Loss
	if e.Widened {
		r.Widened++
	}
	r.Trace = append(r.Trace, CompletedStep{At: at, Users: e.Users, Workers: e.Size, Step: e.Step, Loss: e.Loss, Uncounted: e.Uncounted})
}

// summarizeJob adds to the report what the coordinators know about the job.
func (r *run) summarizeJob() {
	if r.job == nil {
		return
	}
	report := r.report
	report.job, report.noun = r.job, r.plan.Job.What.ExampleNoun()
	for _, g := range r.job.Generations {
		at := time.UnixMilli(g.CreatedMs).Sub(r.submitted).Seconds()
		report.Generations = append(report.Generations,
			Generation{
				Number: g.Number, Members: g.Members, FirstStep: g.FirstStep, Reason: g.Reason, AtSeconds: roundTo(max(0, at), 1e3),
				RingTransport: g.RingTransport,
			})
	}
	if !runname.GuessesBest(r.job.Spec) {
		report.Best = api.DescribeJob(r.job).Best
	}
	report.Seconds = roundTo(time.Since(r.submitted).Seconds(), 1e3)
	report.UsersPerS = roundTo(usersPerSecond(report.Trace), 10)
	if n := len(r.job.Checkpoints); n > 0 {
		c := r.job.Checkpoints[n-1]
		report.Steps = max(report.Steps, ringleader.Step(c.Step))
		report.StateDigest, report.Checkpoint = c.StateDigest, open.JoinURL(r.plan.Job.How.Store, c.Directory)
		if spec := &r.plan.Job; spec.What.Program.Stream {
			ctx, cancel := context.WithTimeout(context.Background(), time.Duration(spec.How.Deadlines.Store))
			defer cancel()
			report.Passes = r.plan.Opener.Stores.ReadPasses(ctx, spec.How.Store, c.Directory)
		}
	}
}

// roundTo rounds x to a multiple of 1/parts.
func roundTo(x, parts float64) float64 { return math.Round(x*parts) / parts }

// usersPerSecond returns the mean speed of steps. The first step only marks the start: it began at
// an unknown time.
func usersPerSecond(steps []CompletedStep) float64 {
	if len(steps) < 2 {
		return 0
	}
	users := int64(0)
	for _, s := range steps[1:] {
		users += s.Users
	}
	duration := (steps[len(steps)-1].At - steps[0].At).Seconds()
	if duration <= 0 {
		return 0
	}
	return float64(users) / duration
}

// Print writes the report for people.
func (r *Report) Print(w io.Writer) error {
	fmt.Fprintf(w, "steps         %d\n", r.Steps)
	if len(r.Passes) > 0 {
		fmt.Fprintf(w, "passes        %s\n", open.FormatPasses(r.Passes))
	}
	if len(r.Trace) > 0 || r.recalled {
		fmt.Fprintf(w, "final loss    %.6f\n", r.FinalLoss)
	}
	for _, e := range slices.Backward(r.job.GetEvents()) {
		if d := history.OfEvent(e.Detail, e.Text); d.Kind == history.KindEvaluation && d.Step == int64(r.Steps) {
			fmt.Fprintf(w, "evaluation    %s\n", d.Result)
			break
		}
	}
	if r.job != nil && !runname.GuessesBest(r.job.Spec) {
		if best := api.DescribeJob(r.job).FormatBest(); best != "" {
			fmt.Fprintf(w, "best          %s\n", printable.Escape(best))
		}
	}
	for _, e := range slices.Backward(r.job.GetEvents()) {
		if e.Detail.GetKind() == history.KindCompared && len(r.Trace) > 0 {
			fmt.Fprintf(w, "compared      %s between workers\n", e.Detail.Result)
			break
		}
	}
	if spec, err := job.FromCanonical(r.job.GetSpec()); err == nil && spec.What.Program.DataSample != "" {
		fmt.Fprintf(w, "inputs        %s\n", inputs.Summarize(&spec.What.Program))
	}
	fmt.Fprintf(w, "state digest  %s\ncheckpoint    %s\n", r.StateDigest, r.Checkpoint)
	if r.page != "" {
		fmt.Fprintf(w, "report        %s\n", r.page)
	}
	for _, g := range r.Generations {
		fmt.Fprintf(w, "generation %-3d%s\n", g.Number, g.Reason)
	}
	for _, f := range r.Faults {
		if f.RecoverySeconds != nil {
			fmt.Fprintf(w, "fault         %s: %.2f s until the next completed step\n", f.Fault, *f.RecoverySeconds)
		}
	}
	_, err := fmt.Fprintf(w, "time          %.1f s, %.0f %s/s\n", r.Seconds, r.UsersPerS, cmp.Or(r.noun, "users"))
	for i, n := range r.Notes {
		if i < len(r.Notes)-r.workerNotes || r.IsWarning(n) {
			_, err = fmt.Fprintf(w, "note          %s\n", n)
		}
	}
	return err
}

// IsWarning tells whether one of the notes must be repeated in a summary.
func (r Report) IsWarning(note string) bool { return slices.Contains(r.warnings, note) }

// Recovery returns the value of RecoverySeconds, and 0 for nil.
func (f *FaultCost) Recovery() float64 {
	if f.RecoverySeconds == nil {
		return 0
	}
	return *f.RecoverySeconds
}
