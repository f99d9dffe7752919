// Package gpucheck is `ringleader devices --check`. It tests whether a machine's GPUs compute
// correct and repeatable results, and needs nothing but this binary.
package gpucheck

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

// Parts lists the values of Options.Only, in the order in which they run.
func Parts() []string { return slices.Concat(builtInParts, []string{"program", "fused"}) }

// builtInParts check our own kernels, and need no Python.
var builtInParts = []string{"gradient", "job", "sums", "published", "ranker"}

// Options are the flags of the check, and what it takes from the command.
type Options struct {
	Python string   // interpreter with PyTorch
	Small  bool     // use sizes that an emulated GPU can compute
	Strict bool     // fail if the report has limits
	Only   []string // some of Parts; empty: all

	Version string    // of this binary
	Log     io.Writer // gets the progress
	// Display returns a display for one training.
	Display func() *progress.Display
}

// checker is a check in progress.
type checker struct {
	Options
	opener open.Opener
	dir    string // temporary
	gpus   []cuda.Info
	report *Report
}

// skipped is the error of a check that does not apply to this machine.
type skipped struct{ error }

// Run checks the GPUs. It returns an error unless some checks pass and none fails. The report is
// nil if no check has begun.
func Run(ctx context.Context, opener open.Opener, o Options) (*Report, error) {
	for _, part := range o.Only {
		if !slices.Contains(Parts(), part) {
			return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--only %q: allowed: %s", part, strings.Join(Parts(), ", ")))
		}
	}
	gpus, unlisted := listGPUs(ctx, opener)
	if len(gpus) == 0 && opener.CountGPUs() == 0 {
		return nil, fmt.Errorf("there is no GPU to check: %w", explainUnlisted(unlisted))
	}
	temp, err := scratch.CreateTemp("ringleader-check-")
	if err != nil {
		return nil, err
	}
	c := &checker{Options: o, opener: opener, dir: temp.Path, gpus: gpus, report: newReport(o, gpus)}
	if slices.ContainsFunc(builtInParts, c.includes) {
		c.noteBuiltInLimits(unlisted)
		err = c.checkBuiltIn(ctx, unlisted)
	}
	if err == nil && (c.includes("program") || c.includes("fused")) {
		c.checkPrograms(ctx)
	}
	if ctx.Err() != nil {
		err = exitcode.With(exitcode.Interrupted, errors.New("interrupted"))
	} else if err == nil {
		err = c.report.judgeChecks(o.Strict)
	}
	return c.report, errors.Join(err, temp.Remove())
}

// explainUnlisted returns why cuda.List, which may not have failed, has returned no GPU.
func explainUnlisted(err error) error {
	if err == nil {
		return errors.New("the NVIDIA driver finds no GPU")
	}
	return err
}

func (c *checker) includes(part string) bool {
	return len(c.Only) == 0 || slices.Contains(c.Only, part)
}

// runCheck adds the outcome of a check to the report. The check returns what it has found.
func (c *checker) runCheck(ctx context.Context, name string, check func() (string, error)) {
	if ctx.Err() != nil {
		return
	}
	fmt.Fprintf(c.Log, "== %s\n", name)
	began := time.Now()
	found, err := check()
	if ctx.Err() != nil {
		return
	}
	result := Check{Name: name, Verdict: verdictPass, Seconds: time.Since(began).Seconds(), Text: found}
	if err != nil {
		result.Verdict = verdictFail
		result.Text = err.Error()
	}
	if errors.As(err, new(skipped)) {
		result.Verdict = verdictSkip
	}
	fmt.Fprintf(c.Log, "%s: %s\n", result.Verdict, result.Text)
	c.report.Checks = append(c.report.Checks, result)
}
