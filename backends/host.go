package backends

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/hostprobe"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
)

// Before version 0.11, what.isa did not reach a program's libraries. A run keeps the arithmetic
// with which it began. So do further runs in its store or directory, which would otherwise be
// refused there for their different data.

const nativeHostNote = "what.isa does not limit this program's libraries, because its run, its store or its cluster is of " +
	"a version before 0.11; a new run with what.program.host: portable computes alike on different CPUs"

// ChooseHost returns what.program.host for a job that is about to be opened. It follows the first
// of runs that has a program. They may be empty or missing.
func (o Opener) ChooseHost(ctx context.Context, w job.What, runs ...string) (string, error) {
	if isOpened := w.Program.Numerics != ""; isOpened || !w.HasUnappliedISA() {
		return w.Program.Host, nil
	}
	isNative := o.NativeHost
	for _, run := range runs {
		if run == "" {
			continue
		}
		earlier, err := o.readEarlierJob(ctx, run)
		if err != nil {
			return "", err
		}
		if earlier.HasProgram() {
			isNative = earlier.HasUnappliedISA()
			break
		}
	}
	if isNative {
		return "", nil
	}
	return job.HostISA, nil
}

// chooseOwnHost is ChooseHost for the run that the opener resumes. A fork is a new run.
func (o Opener) chooseOwnHost(ctx context.Context, w job.What) (string, error) {
	if o.Forks {
		return o.ChooseHost(ctx, w)
	}
	return o.ChooseHost(ctx, w, o.Resumed)
}

// hasNativeHost tells whether the store or the directory has a run that what.isa does not reach.
func (s *situation) hasNativeHost() bool {
	return s.Attempt != nil && s.Attempt.What.HasUnappliedISA() ||
		slices.ContainsFunc(s.stored, func(c storedCheckpoint) bool { return c.what.HasUnappliedISA() })
}

// BlameHost completes the refusal of an opened job if this machine's CPU may be why the job differs
// from that of one of runs. The refusal and the program may be nil.
func (o Opener) BlameHost(ctx context.Context, refusal error, w job.What, opened *program.Description, runs ...string) error {
	if refusal == nil {
		return nil
	}
	for _, run := range runs {
		if cause := o.explainOtherData(ctx, w, opened, run); cause != "" {
			return fmt.Errorf("%w. %s", refusal, cause)
		}
	}
	return refusal
}

// blameHostAtStart is BlameHost for the outcome of followRule. A difference that shows only in the
// data sample is no error there, but begins a new run.
func (o Opener) blameHostAtStart(ctx context.Context, start Start, refusal error, w job.What, opened *program.Description, s *survey) (Start, error) {
	own := ""
	if candidates := s.listOwn(w); len(candidates) > 0 {
		own = candidates[0].url
	}
	if refusal == nil && !start.Continues {
		if cause := o.explainOtherData(ctx, w, opened, own); cause != "" {
			start.Warnings = append(start.Warnings, "the job's data differs from that of the run in its store. "+cause)
		}
	}
	return start, o.BlameHost(ctx, refusal, w, opened, own, s.Resume)
}

// explainOtherData returns advice if a job and a run differ only in what their different CPUs have
// computed, or "".
func (o Opener) explainOtherData(ctx context.Context, w job.What, opened *program.Description, run string) string {
	if opened == nil || run == "" {
		return ""
	}
	c, err := o.PeekCheckpoint(ctx, run)
	if err != nil {
		return ""
	}
	// A different first gradient does not keep a run from continuing.
	w.Program.Numerics = c.Job.What.Program.Numerics
	recorded := c.Manifest.Libraries[hostprobe.ManifestKey]
	difference := hostprobe.Compare(opened.HostProbe, recorded, "where the run was trained")
	if difference == "" || !hostprobe.MayExplain(w, c.Job.What) {
		return ""
	}
	return fmt.Sprintf("%s: %s. Continue on that kind of machine, or here with `--resume %s --fork` and a new store or --dir; %s",
		hostprobe.Blame(opened.HostProbe, recorded), difference, c.URL, hostprobe.Advise(opened.HostProbe, recorded, w.Program.Host))
}
