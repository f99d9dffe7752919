// Package recovery measures how long faults and changes of the gang interrupt a running job.
package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/job"
)

// Options are the flags of `ringleader bench recovery`.
type Options struct {
	Fault        string // one of Faults, or "all"
	Trials       int
	Workers      int // of the gang, before the fault
	Coordinators int
	Seed         uint64   // of the moments and targets
	Set          []string // fields of the job, as in --set
}

// Faults are the faults and changes that can be measured.
var Faults = []string{"kill", "hang", "partition", "leader", "join", "drain", "shrink"}

// Check returns an error for values that are not allowed.
func (o *Options) Check() error {
	switch {
	case o.Fault != "all" && !slices.Contains(Faults, o.Fault):
		return fmt.Errorf("--fault %q: allowed: %s, all", o.Fault, strings.Join(Faults, ", "))
	case o.Trials < 1 || o.Trials > 10_000:
		return fmt.Errorf("--trials %d: allowed: 1 to 10000", o.Trials)
	case o.Workers < 2 || o.Workers > 16:
		return fmt.Errorf("--workers %d: allowed: 2 to 16", o.Workers)
	case !slices.Contains([]int{1, 3, 5}, o.Coordinators):
		return fmt.Errorf("--coordinators %d: allowed: 1, 3, 5", o.Coordinators)
	case o.Coordinators == 1 && (o.Fault == "leader" || o.Fault == "all"):
		return fmt.Errorf("--coordinators 1 with --fault %s: no other coordinator could lead; allowed: 3, 5", o.Fault)
	}
	return nil
}

// Report is the cost of one fault. Times are in seconds.
type Report struct {
	Fault        string  `json:"fault"`
	Trials       int     `json:"trials"`
	Workers      int     `json:"workers"` // before the fault
	Coordinators int     `json:"coordinators"`
	Parameters   int     `json:"parameters"`
	Hang         float64 `json:"hang_s"` // deadline after which a member counts as hung
	StepMedian   float64 `json:"step_s"` // between completed steps, undisturbed
	StepMax      float64 `json:"step_max_s"`
	// of the gang with the new worker, if the fault is "join"
	StepGrown float64 `json:"step_grown_s,omitempty"`
	// Duration of a trial. For kill, hang and partition: from the fault until all survivors have
	// completed a step of the next generation. For leader, join, drain and shrink: the longest time
	// between two completed steps after the fault.
	Median float64 `json:"median_s"`
	Min    float64 `json:"min_s"`
	Max    float64 `json:"max_s"`
	// Medians. Nil for leader, which makes no new generation.
	Parts   *Parts    `json:"parts,omitempty"`
	Samples []float64 `json:"samples_s"`
	Each    []Parts   `json:"parts_of_samples,omitempty"`
}

// Parts divides the duration of a trial: until the last survivor has left the generation, until the
// last member knows the next generation, until all members have the state and are connected, and
// until the next step is complete.
type Parts struct {
	Detection float64 `json:"detection_s"`
	Decision  float64 `json:"decision_s"`
	Transfer  float64 `json:"transfer_s"`
	Redone    float64 `json:"redone_s"`
}

// String is empty for the zero value.
func (p Parts) String() string {
	if p == (Parts{}) {
		return ""
	}
	return fmt.Sprintf(" (detection %.3f, decision %.3f, transfer %.3f, redone %.3f)", p.Detection, p.Decision, p.Transfer, p.Redone)
}

// Measure measures the faults that o selects, each on a separate cluster.
func Measure(ctx context.Context, opener open.Opener, o Options, show *progress.Display) (reports []*Report, err error) {
	temp, err := scratch.CreateTemp("ringleader-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, temp.Remove()) }()
	dir := temp.Path
	spec, parameters, err := makeJob(ctx, opener, o, dir)
	if err != nil {
		return nil, err
	}
	faults := []string{o.Fault}
	if o.Fault == "all" {
		faults = Faults
	}
	for _, fault := range faults {
		r, err := measureFault(ctx, o, fault, spec, filepath.Join(dir, fault), show)
		if err != nil {
			return nil, fmt.Errorf("fault %s: %w", fault, err)
		}
		r.Parameters = parameters
		reports = append(reports, r)
	}
	return reports, nil
}

// makeJob writes a data set and returns a job that trains on it. The model has four layers of width
// 256, so that a fault can hit the middle of a step.
func makeJob(ctx context.Context, opener open.Opener, o Options, dir string) (spec job.Spec, parameters int, err error) {
	data := filepath.Join(dir, "data")
	if _, err := synth.Write(data, synth.Options{Users: 480, Items: 5000, Actions: 100, Topics: 16, Dim: 64, Holdout: -1, Seed: 1}); err != nil {
		return spec, 0, err
	}
	text := fmt.Sprintf(`name: recovery
what:
  data: %q
  steps: 1000000
  shards: 12
  users_per_shard: 1
  negatives: {in_batch: 0, random: 256}
  model: {preset: small, layers: 4, width: 256, heads: 8, dim: 256, window: 16}
how: {store: %q, workers: {min: 1, max: %d}}
`, data, filepath.Join(dir, open.RunStore), o.Workers)
	if spec, err = job.Parse([]byte(text), dir, o.Set...); err != nil {
		return spec, 0, exitcode.With(exitcode.Usage, err)
	}
	m, err := opener.PinData(ctx, &spec)
	if err != nil {
		return spec, 0, err
	}
	return spec, m.Size(), nil
}

// Print writes the reports as a table.
func Print(w io.Writer, reports []*Report) error {
	r := reports[0]
	fmt.Fprintf(w, "%.1f million parameters, %d workers, %d coordinators, hang deadline %g s; seconds, medians of the parts\n\n", float64(r.Parameters)/1e6, r.Workers, r.Coordinators, r.Hang)
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(t, "fault\ttrials\tstep\tmin\tmedian\tmax\tmedian beyond a step\tdetection\tdecision\ttransfer\tredone\t\n")
	for _, r := range reports {
		fmt.Fprintf(t, "%s\t%d\t%.3f\t%.3f\t%.3f\t%.3f\t%.3f\t", r.Fault, r.Trials, r.StepMedian, r.Min, r.Median, r.Max, r.Median-r.StepMedian)
		if p := r.Parts; p != nil {
			fmt.Fprintf(t, "%.3f\t%.3f\t%.3f\t%.3f\t\n", p.Detection, p.Decision, p.Transfer, p.Redone)
		} else {
			fmt.Fprintf(t, "-\t-\t-\t-\t\n")
		}
	}
	for _, r := range reports {
		if r.StepGrown > 0 {
			fmt.Fprintf(t, "\n%s: a step of the gang with the new worker takes %.3f\n", r.Fault, r.StepGrown)
		}
	}
	return t.Flush()
}
