package demo

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/examples"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/lab/chaos"
)

// ProgramReport is the result of `ringleader demo --program`.
type ProgramReport struct {
	Faulted     *local.Report `json:"faulted"`
	Undisturbed *local.Report `json:"undisturbed"`
	Equal       bool          `json:"digests_equal"`
	Error       string        `json:"error,omitempty"`
}

// RunProgram trains a PyTorch program on two workers, one of which is killed, and on one worker.
// The error says that the digests differ. The report is never nil.
func RunProgram(ctx context.Context, opener open.Opener, o Options) (report *ProgramReport, err error) {
	report = &ProgramReport{}
	if o.Dir, err = claimDir(o.Dir); err != nil {
		return report, err
	}
	for _, name := range []string{"chars.py", "chars.yaml"} {
		text, err := examples.Programs.ReadFile("programs/" + name)
		if err != nil {
			return report, err
		}
		if err := atomicfile.WriteFile(filepath.Join(o.Dir, name), text, 0o644); err != nil {
			return report, err
		}
	}
	o.printHeading("loading %s", filepath.Join(o.Dir, "chars.py"))
	spec, m, err := opener.LoadJob(ctx, filepath.Join(o.Dir, "chars.yaml"), append([]string{fmt.Sprintf("what.seed=%d", o.Seed)}, o.Set...))
	if err != nil {
		return report, fmt.Errorf("%w\nthe demo needs a Python with PyTorch: --set how.python=.venv/bin/python", err)
	}
	half := int64(spec.LastStep()) / 2
	o.printHeading("training on 2 workers; one will be killed at step %d", half)
	run := local.Options{Job: spec, Dir: filepath.Join(o.Dir, "faulted"), Coordinators: 1, Workers: 2, Notes: m.Notes(), RingTransport: o.RingTransport}
	if report.Faulted, err = chaos.RunFaults(ctx, opener, run, []string{fmt.Sprintf("kill:worker:1@%d", half)}, o.Display()); err != nil {
		return report, err
	}
	o.printHeading("training the same job again, without faults, on one worker")
	run = local.Options{Job: spec, Dir: filepath.Join(o.Dir, "undisturbed"), Coordinators: 1, Workers: 1}
	if report.Undisturbed, err = local.Run(ctx, opener, run, o.Display()); err != nil {
		return report, err
	}
	with, without := report.Faulted.StateDigest, report.Undisturbed.StateDigest
	if report.Equal = with == without; !report.Equal {
		return report, fmt.Errorf("state digests differ: %s with a fault, %s undisturbed", with, without)
	}
	_, err = fmt.Fprintf(o.Out, "\nstate digest after %d steps\n  2 workers, one killed     %s\n  1 worker, without faults  %s   equal, bit for bit\n", report.Faulted.Steps, with, without)
	return report, err
}
