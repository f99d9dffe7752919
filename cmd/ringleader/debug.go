package main

import (
	"cmp"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/debugging"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/program"
)

// comparedSteps is the default of --steps with --compare.
const comparedSteps = 5

// debugFlags are the flags of debug.
type debugFlags struct {
	jobFile, resume string
	set             []string
	steps           int64
	pdb, compare    bool
}

func newDebug() *cobra.Command {
	var d debugFlags
	cmd := &cobra.Command{
		Use:   "debug",
		Short: "Run a program on the terminal, with pdb, or compare it with a plain loop",
		Long: `
FILE is the job file. The program runs one shard at a time with the job's examples and
seeds, so it gives the same results as the job. breakpoint() works, no deadline applies,
and nothing is stored.

--compare trains the same steps in a plain loop, with one batch per step, and again with
the examples in another order. For each tensor, it reports the distance from the job's
result, between the two orders, and from the initial value. A Lightning or Hugging Face
trainer is compared with its own fit or train on the job's batches, unless the job
starts from a checkpoint.`,
		Example: "  ringleader debug job.yaml --steps 3\n  ringleader debug job.yaml --resume run --pdb\n" +
			"  ringleader debug job.yaml --compare",
		RunE: func(cmd *cobra.Command, _ []string) error { return d.debugJob(cmd) },
	}
	f := cmd.Flags()
	addSetFlag(cmd, &d.set)
	f.StringVar(&d.resume, "resume", "", "RUN: begin at this run's checkpoint; a changed job continues as a fork")
	f.Int64Var(&d.steps, "steps", 0, fmt.Sprintf("N: train at most this many steps (default: all, or %d with --compare)", comparedSteps))
	f.BoolVar(&d.pdb, "pdb", false, "open pdb where the program raises an exception")
	f.BoolVar(&d.compare, "compare", false, "compare the weights with those of a plain loop, or of the program's own trainer")
	cli.AddArgumentFlag(cmd, &d.jobFile, "FILE", "job")
	return cmd
}

func (d *debugFlags) debugJob(cmd *cobra.Command) error {
	if d.steps < 0 {
		return exitcode.With(exitcode.Usage, fmt.Errorf("--steps %d: allowed: at least 1", d.steps))
	}
	if spec, _, err := open.ReadJob(d.jobFile, d.set); err != nil {
		return err
	} else if !spec.What.HasProgram() {
		return exitcode.With(exitcode.Input, fmt.Errorf("job file %s: what.program is missing; want a job with a program", d.jobFile))
	}
	// pdb may be killed at its prompt, where the terminal has other modes.
	if modes, err := unix.IoctlGetTermios(0, unix.TCGETS); err == nil {
		defer func() { _ = unix.IoctlSetTermios(0, unix.TCSETS, modes) }()
	}
	ctx := cmd.Context()
	s := debugging.Session{
		Opener: opener, Steps: ringleader.Step(d.steps), Out: cmd.OutOrStdout(), Notes: cmd.ErrOrStderr(),
		Debug: program.Debug{Input: os.Stdin, Output: os.Stderr, OnError: d.pdb},
	}
	opening := open.Opening{Opener: opener, JobOptions: open.JobOptions{Debug: new(s.Debug)}, History: open.History{Resumed: d.resume}}
	spec, m, err := opening.LoadJob(ctx, d.jobFile, d.set)
	if err != nil {
		return err
	}
	printNotes(s.Notes, m.Notes())
	if d.resume != "" {
		end, err := s.BeginAt(ctx, d.resume)
		if err != nil {
			return fmt.Errorf("--resume %s: %w", d.resume, err)
		}
		defer end()
	}
	if s.Cache, err = os.MkdirTemp("", "ringleader-debug"); err != nil {
		return err
	}
	defer os.RemoveAll(s.Cache)
	if s.Job, s.Debug.Breakpoints = spec, true; !d.compare {
		return s.Run(ctx)
	}
	s.Steps = cmp.Or(s.Steps, comparedSteps)
	if open.DescribeProgram(m).Trainer && d.resume == "" {
		return s.CompareWithTrainer(ctx)
	}
	return s.Compare(ctx)
}
