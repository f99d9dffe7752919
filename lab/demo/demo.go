// Package demo shows the promise of Ringleader on one machine: a job that loses a worker and a
// leader ends with the same bits as the same job without faults.
package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/examples"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/lab/chaos"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
)

// Options are the flags of `ringleader demo`, and what the demo takes from the command.
type Options struct {
	Dir  string // new, empty, or made by an earlier demo; then Run empties the directory first
	Seed uint64 // of the job
	Set  []string
	// RingTransport is that of the run with faults; empty: the default.
	RingTransport string

	Program string    // command line of this program, for the summary
	Out     io.Writer // receives the headings and the summary
	Log     io.Writer // receives the log of the evaluation
	// Display returns a display for one run.
	Display func() *progress.Display
}

// Report is the result of the demo. `ringleader demo --json` writes it.
type Report struct {
	Faulted     *local.Report      `json:"faulted"`
	Undisturbed *local.Report      `json:"undisturbed"`
	Evaluation  *evaluation.Report `json:"evaluation"`
	Equal       bool               `json:"digests_equal"`
	Seconds     float64            `json:"seconds"`
	Error       string             `json:"error,omitempty"`
}

const (
	coordinators = 3
	workers      = 3
	steps        = 96 // fewer than in the example job, because the demo trains twice

	// marker is a file that marks a directory as one that the demo made, and may empty.
	marker = ".ringleader-demo"
)

// Run trains a job with faults and without, and compares the results. The error says that the
// digests differ, or that the model is worse than popularity. The report is never nil.
func Run(ctx context.Context, opener open.Opener, o Options) (report *Report, err error) {
	began := time.Now()
	report = &Report{}
	if o.Dir, err = claimDir(o.Dir); err != nil {
		return report, err
	}
	data := filepath.Join(o.Dir, "data")
	o.printHeading("importing the shipped data set into %s", o.nameFile("data"))
	var importLog bytes.Buffer
	if err := importData(ctx, data, &importLog); err != nil {
		return report, err
	}
	spec, err := o.loadJob(ctx, opener, data)
	if err != nil {
		return report, err
	}
	if report.Faulted, err = o.runWithFaults(ctx, opener, spec); err != nil {
		return report, err
	}
	o.printHeading("evaluating the model beside baselines")
	c, err := opener.Stores.LoadCheckpointWithJob(ctx, report.Faulted.Checkpoint, o.Log)
	if err != nil {
		return report, err
	}
	if report.Evaluation, err = recommend.Evaluate(ctx, opener, c, recommend.EvaluateOptions{Data: data}, o.Log); err != nil {
		return report, err
	}
	if err := o.writeReport(importLog.Bytes(), report.Evaluation); err != nil {
		return report, err
	}
	o.printHeading("training the same job again, without faults, on one worker")
	report.Undisturbed, err = local.Run(ctx, opener, local.Options{Job: spec, Dir: filepath.Join(o.Dir, "undisturbed"), Coordinators: 1, Workers: 1, LivePage: true}, o.Display())
	if err != nil {
		return report, err
	}
	report.Equal = report.Faulted.StateDigest == report.Undisturbed.StateDigest
	report.Seconds = time.Since(began).Seconds()
	if err := o.printSummary(report); err != nil {
		return report, err
	}
	return report, report.checkResult()
}

// loadJob writes the example job into the directory, and loads the job with the options' seed.
func (o *Options) loadJob(ctx context.Context, opener open.Opener, data string) (job.Spec, error) {
	file := filepath.Join(o.Dir, "retail.yaml")
	if err := atomicfile.WriteFile(file, examples.Retail, 0o644); err != nil {
		return job.Spec{}, err
	}
	set := append([]string{"what.data=" + data, fmt.Sprintf("what.seed=%d", o.Seed), fmt.Sprintf("what.steps=%d", steps)}, o.Set...)
	spec, _, err := opener.LoadJob(ctx, file, set)
	return spec, err
}

// runWithFaults kills a worker after a third of the steps, starts another worker, and kills the
// leader after two thirds.
func (o *Options) runWithFaults(ctx context.Context, opener open.Opener, spec job.Spec) (*local.Report, error) {
	third := int64(spec.LastStep()) / 3
	o.printHeading("training on %d workers and %d coordinators; a worker dies at step %d, the leader at step %d", workers, coordinators, third, 2*third)
	faults := []string{
		fmt.Sprintf("kill:worker:1@%d", third),
		fmt.Sprintf("join:worker@%d", third+max(third/4, 1)),
		fmt.Sprintf("kill:leader@%d", 2*third),
	}
	run := local.Options{
		Job: spec, Dir: filepath.Join(o.Dir, "faulted"), Coordinators: coordinators, Workers: workers, LivePage: true,
		RingTransport: o.RingTransport,
	}
	return chaos.RunFaults(ctx, opener, run, faults, o.Display())
}

// checkResult returns an error if the demo did not show what it promises.
func (r *Report) checkResult() error {
	if !r.Equal {
		return fmt.Errorf("state digests differ: %s with faults, %s undisturbed", r.Faulted.StateDigest, r.Undisturbed.StateDigest)
	}
	if popular := r.Evaluation.Baselines["popular"].RecallAt10; r.Evaluation.RecallAt10 <= popular {
		return fmt.Errorf("the model's Recall@10 %.4f is not better than popularity's %.4f", r.Evaluation.RecallAt10, popular)
	}
	return nil
}

func (o *Options) printHeading(format string, args ...any) {
	fmt.Fprintf(o.Out, "\n== "+format+"\n", args...)
}

// claimDir makes the directory of the demo, and empties a directory that an earlier demo made.
func claimDir(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("--dir: %w", err))
	}
	if len(entries) > 0 {
		if _, err := os.Stat(filepath.Join(dir, marker)); err != nil {
			return "", exitcode.With(exitcode.Input, fmt.Errorf("--dir %s: not empty and not made by a demo; allowed: an empty or new directory", dir))
		}
		for _, e := range entries {
			if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
				return "", err
			}
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("--dir: %w", err))
	}
	return dir, atomicfile.WriteFile(filepath.Join(dir, marker), nil, 0o644)
}
