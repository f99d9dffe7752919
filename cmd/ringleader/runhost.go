package main

import (
	"context"
	"os"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
)

// A new run on GPUs gets what.program.host: portable, so that it can go on with other CPUs. That
// setting must be in the script's environment, and only the script tells whether it wants a GPU. So
// the command starts it as most scripts need on this machine, and again if that was wrong.

// startScript runs the script up to its trainer. trained is the result of findTrained.
func (r *runFlags) startScript(ctx context.Context, outline job.Spec, trained *open.Checkpoint, resumes bool) (*program.Driver, program.Derived, error) {
	start := func(isPortable bool) (*program.Driver, program.Derived, error) {
		outline.What.Program.Host, r.program.Host = "", ""
		if isPortable {
			outline.What.Program.Host, r.program.Host = job.HostPortable, job.HostPortable
		}
		return r.startOutline(ctx, outline, trained == nil, resumes)
	}
	if outline.What.Program.Host != "" { // by --set
		return r.startOutline(ctx, outline, trained == nil, resumes)
	}
	if trained != nil {
		return start(trained.Job.What.Program.Host == job.HostPortable)
	}
	earlier, hasRun, err := r.readHistory().FindHost(ctx, opener.Stores, outline.What.Program, r.local.Resume, r.local.Dir, r.findAssignedStore())
	if err != nil {
		return nil, program.Derived{}, err
	} else if hasRun {
		return start(earlier == job.HostPortable)
	}
	hasGPU := opener.CountGPUs() > 0
	driver, derived, err := start(hasGPU)
	if err != nil {
		return nil, derived, err
	}
	// Opening the job reports an error in its file.
	if r.parseJob(derived) != nil || (r.local.Job.How.Device == "cuda") == hasGPU {
		return driver, derived, nil
	}
	driver.Close()
	return start(!hasGPU)
}

func (r *runFlags) startOutline(ctx context.Context, outline job.Spec, trains, resumes bool) (*program.Driver, program.Derived, error) {
	outline.What.Program.Host = outline.What.ProgramHost()
	if trains {
		r.foreseeImports(outline)
	}
	return r.startDriver(ctx, outline, os.Stdout, resumes)
}
