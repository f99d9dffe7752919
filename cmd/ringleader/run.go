package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/backends"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/cluster"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
)

// runFlags are the flags of run.
type runFlags struct {
	derivation
	local localFlags
}

// scriptJob is the job file that run leaves in the directory of the run.
const scriptJob = "job.yaml"

func newRun() *cobra.Command {
	var r runFlags
	cmd := &cobra.Command{
		Use:   "run SCRIPT [ARGUMENT...]",
		Short: "Train a script of Lightning or Hugging Face",
		Long: `
The script runs as with python3. Its call of Trainer.fit or Trainer.train becomes
a job, which has the trainer's batches, hooks and validations. Each worker runs the
script up to that call. The code after it runs once, with the trained model.

Flags of this command come before SCRIPT. The same command again resumes the run.
The directory of the run has job.yaml, which "ringleader job submit" takes, and all
that "ringleader local" leaves.`,
		Example: "  ringleader run train.py\n  ringleader run --nproc 4 --dir sweep-3 train.py model.lr=0.001\n" +
			"  ringleader run --nproc 2 --fault kill:worker:1@20 train.py",
		RunE: func(cmd *cobra.Command, args []string) error { return r.runScript(cmd, args[0], args[1:]) },
	}
	f, l := cmd.Flags(), &r.local
	f.SetInterspersed(false)
	r.registerFlags(cmd)
	f.StringVar(&l.Dir, "dir", "ringleader-run", "DIR: directory of the run")
	f.IntVar(&l.Workers, "workers", 0, "N: workers to start, which changes no bit (default: one for each process of the trainer)")
	f.IntVar(&l.Lanes, "lanes", 0, "N: shards that each worker computes at the same time (default: that of a worker)")
	f.StringArrayVar(&l.faults, "fault", nil, "FAULT: inject a fault, such as kill:worker:1@20 (repeatable)")
	return cmd
}

func (r *runFlags) runScript(cmd *cobra.Command, script string, args []string) error {
	ctx, l := cmd.Context(), &r.local
	outline, err := r.outlineScript(script, args)
	if err != nil {
		return err
	}
	if err := r.findRun(ctx, outline); err != nil {
		return exitcode.With(exitcode.Input, fmt.Errorf("--dir %s: %w", l.Dir, err))
	}
	driver, derived, err := r.startDriver(ctx, outline, os.Stdout, l.Resume != "")
	if err != nil {
		return err
	}
	defer driver.Close()
	if derived.GPUs != "" {
		defer r.useGPUs(derived.GPUs)()
	}
	if err := r.openJob(ctx, derived); err != nil {
		return err
	}
	w := &l.Job.What
	fmt.Fprintf(cmd.ErrOrStderr(), "%s trains as %s, with %d x %d examples a step\n", script, filepath.Join(l.Dir, scriptJob), w.Shards, w.UsersPerShard)
	report, err := l.runLoaded(ctx, newDisplay(cmd.ErrOrStderr()))
	if err != nil {
		return fmt.Errorf("%w; the rest of %s has not run, and the same command resumes", err, script)
	}
	if err := printSummary(cmd.ErrOrStderr(), *report, true); err != nil {
		return err
	}
	result, err := r.listResult(cmd, report)
	if err == nil {
		err = withScriptCode(ctx, driver.Finish(result))
	}
	if err != nil {
		return fmt.Errorf("%w; the trained model is in %s", err, l.Dir)
	}
	return nil
}

// useGPUs gives the preflight and the workers only some GPUs, until end is called.
func (r *runFlags) useGPUs(names string) (end func()) {
	const visible = "CUDA_VISIBLE_DEVICES="
	before := opener.Environment
	others := slices.DeleteFunc(slices.Clone(before), func(entry string) bool { return strings.HasPrefix(entry, visible) })
	opener.Environment, r.local.Environment = append(others, visible+names), append(r.local.Environment, visible+names)
	return func() { opener.Environment = before }
}

// outlineScript sets the fields of the job that the command line decides.
func (r *runFlags) outlineScript(script string, args []string) (job.Spec, error) {
	if filepath.Ext(script) != ".py" {
		return job.Spec{}, exitcode.With(exitcode.Usage, fmt.Errorf("SCRIPT %q: want a Python file, as in train.py", script))
	}
	file, errFile := filepath.Abs(script)
	here, errHere := os.Getwd()
	r.name = strings.TrimSuffix(filepath.Base(file), ".py")
	r.program = derivedProgram{File: file, Script: true, Directory: here, Config: map[string][]string{"args": append([]string{}, args...)}}
	if python, err := exec.LookPath("python3"); err == nil { // job submit may have another PATH
		r.python = python
	}
	spec, err := r.outline()
	return spec, cmp.Or(errFile, errHere, err)
}

// findRun makes the job resume if its directory has a checkpoint. It refuses that of another
// command before the script runs, since the script may overwrite its outputs.
func (r *runFlags) findRun(ctx context.Context, outline job.Spec) error {
	l := &r.local
	l.jobFile = filepath.Join(l.Dir, scriptJob)
	entries, err := os.ReadDir(l.Dir)
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), atomicfile.TempPrefix) })
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(entries) == 0 {
		return nil
	}
	text, errText := os.ReadFile(l.jobFile)
	if err == nil && (errText != nil || !strings.HasPrefix(string(text), derivedHead)) {
		err = errors.New("has other files; want a new or empty directory, or that of an earlier ringleader run")
	}
	if err != nil {
		return err
	}
	before, err := job.Parse(text, l.Dir)
	if err != nil {
		return err
	}
	storeURL := cmp.Or(before.How.Store, filepath.Join(l.Dir, backends.RunStore))
	if has, err := opener.HasCheckpoint(ctx, storeURL); !has {
		return err
	}
	was, now := &before.What.Program, &outline.What.Program
	if was.File != now.File || was.Config != now.Config || now.Processes != 0 && now.Processes != was.Processes {
		return fmt.Errorf("has a run with another script, other arguments or another --nproc, as %s shows; "+
			"want that command, which resumes it, or another --dir", l.jobFile)
	}
	l.Resume = storeURL
	return nil
}

// openJob opens the derived job as a worker will. It writes the job file only if the job can run.
func (r *runFlags) openJob(ctx context.Context, derived program.Derived) error {
	l := &r.local
	dir, err := filepath.Abs(l.Dir)
	if err != nil {
		return err
	}
	spec, err := job.Parse(derived.Job, dir)
	if err != nil {
		return exitcode.With(exitcode.Input, err)
	}
	resuming := opener
	resuming.Resumed = l.Resume
	m, err := resuming.PinData(ctx, &spec)
	if err != nil {
		return err
	}
	l.Job, l.Program, l.Notes = spec, backends.DescribeProgram(m), m.Notes()
	if l.Program.Sampled != derived.Examples {
		return exitcode.With(exitcode.Input, fmt.Errorf("%s has other training examples in each process, so it might test on trained ones; "+
			"want a seed for each generator of its own", filepath.Base(spec.What.Program.File)))
	}
	if _, err := opener.FindResume(ctx, spec, l.Resume, false, os.Stderr); err != nil {
		return fmt.Errorf("--dir %s has a run that this command cannot resume; want the script and the data as they were, or another --dir (%w)", l.Dir, err)
	}
	l.Coordinators, l.Workers, l.OwnsDir = 1, cmp.Or(l.Workers, spec.What.Program.Processes), true
	if err := atomicfile.MkdirAll(l.Dir, 0o777); err != nil {
		return exitcode.With(exitcode.Input, fmt.Errorf("--dir: %w", err))
	}
	if err := atomicfile.WriteFile(l.jobFile, derived.Job, 0o666); err != nil {
		return err
	}
	notes, err := checkInputs(l.Dir, l.Program.Files, l.Resume != "")
	l.Notes = append(l.Notes, notes...)
	return err
}

// listResult returns the job's last checkpoint, and those that it keeps for their scores.
func (r *runFlags) listResult(cmd *cobra.Command, report *cluster.Report) (program.Result, error) {
	ctx, how := cmd.Context(), &r.local.Job.How
	result, urls := program.Result{Last: report.Steps}, map[ringleader.Step]string{}
	if how.Checkpoint.Best != (job.Best{}) {
		store, _, err := opener.OpenRun(ctx, cmp.Or(how.Store, r.local.Dir))
		if err != nil {
			return result, err
		}
		defer store.Close()
		ranked, notes, err := backends.ListBest(ctx, store)
		if printNotes(cmd.ErrOrStderr(), notes); err != nil {
			return result, err
		}
		// Which others the store has depends on the cluster.
		for _, f := range ranked[:min(len(ranked), max(1, r.local.Job.CountBest()))] {
			result.Best, urls[f.Step] = append(result.Best, f.Step), backends.JoinURL(store.URL(), f.Dir)
			// JSON has no infinity.
			result.Scores = append(result.Scores, max(-math.MaxFloat64, min(f.Value, math.MaxFloat64)))
		}
	}
	urls[result.Last] = report.Checkpoint
	result.Load = func(step ringleader.Step) (*checkpoints.State, error) {
		c, err := opener.LoadCheckpoint(ctx, urls[step], cmd.ErrOrStderr())
		if err != nil {
			return nil, err
		}
		return c.State, nil
	}
	return result, nil
}
