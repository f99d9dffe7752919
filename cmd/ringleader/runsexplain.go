package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/debugging"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program"
)

// explainFlags are the flags of runs explain.
type explainFlags struct {
	step       int64
	shard, top int
	set        []string
	json       string
	save       string
	writable   []string
}

func runsExplain() *cobra.Command {
	var e explainFlags
	cmd := addRunE(&cobra.Command{
		Use: "explain RUN", Short: "Replay a step, and find the examples behind a loss spike or a NaN",
		Long: `
The command replays the run on this machine, from its nearest earlier checkpoint or from
its start. For the step, it shows each shard's loss and gradient norm, the tensors with
the largest gradients, and the examples of the worst shard, ranked by their effect on
its loss.

Each replayed step is compared with the run's curves. If one differs, as it does on
changed data, or if the run has no such step, the exit code is 3.

Neither the run's store nor your files change. What the program writes goes to temporary
copies. A write that cannot be diverted is refused, unless --allow-write covers it.

The run must have a program or a script. --set is for settings that do not change the
job, such as how.python and how.secrets.

In the JSON, a missing number is null, a non-finite one is "NaN", "+Inf" or "-Inf", and
fields that do not apply are omitted:

  step, chosen      the step, and why it was chosen: flag, divergence or spike
  noise             present if the spike may be noise: the usual_change between nearby
                    steps, and possibly a clearer spike with its step, loss and usual_loss
  checkpoint, from_step, replayed_steps
                    where the replay began, and its length
  verified          whether loss equals recorded_loss, or failure matches recorded_failure
  usual_loss, gradient_norm
                    the median loss before the step, and the step's gradient norm
  shards            each one's shard, examples, count, loss, gradient_norm and error
  tensors           each one's name and gradient_norm, the largest first
  shard, ranking, ranking_note
                    the shard whose examples are listed, and how they are ranked: exact,
                    approximate or none
  examples          each one's index (or part and row, or the key of a sampler that yields
                    no integers), count, loss, loss_without, non_finite_gradient and error
  saved, fork_command
                    with --save, the checkpoint and the command that continues from it`,
		Example: "  ringleader runs explain run --allow-programs\n" +
			"  ringleader runs explain job-abcdefghij --step 4120 --allow-programs --json",
	}, e.explainRun)
	f := cmd.Flags()
	f.Int64Var(&e.step, "step", 0, "STEP: the step to explain (default: where the job diverged, or else its largest spike)")
	f.IntVar(&e.shard, "shard", 0, "N: rank the examples of this shard (default: the worst)")
	f.IntVar(&e.top, "top", 5, "N: tensors and examples to print; the JSON has all")
	f.StringVar(&e.save, "save", "", "DIR: store the state before the step as a checkpoint, and print the command that forks from it")
	f.StringArrayVar(&e.writable, "allow-write", nil, "PATH: let the program change this file or folder; can be repeated")
	addSetFlag(cmd, &e.set)
	cli.AddProgramsFlag(cmd, &opener)
	cli.AddJSONFlag(cmd, &e.json)
	return cmd
}

func (e *explainFlags) explainRun(cmd *cobra.Command, found foundRun) error {
	if cmd.Flags().Changed("step") && e.step < 1 {
		return exitcode.With(exitcode.Usage, fmt.Errorf("--step %d: allowed: at least 1", e.step))
	}
	if e.top < 1 {
		return exitcode.With(exitcode.Usage, fmt.Errorf("--top %d: allowed: at least 1", e.top))
	}
	run, err := found.opener.Stores.FindReplayable(cmd.Context(), found.url, found.job, cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	defer run.Store.Close()
	spec, err := e.adaptJob(run.Job, cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	question := debugging.Question{Run: run, Failure: found.job.GetReason(), Step: ringleader.Step(e.step), Save: e.save, Version: version}
	if cmd.Flags().Changed("shard") {
		if e.shard < 0 || e.shard >= spec.What.Shards {
			return exitcode.With(exitcode.Usage, fmt.Errorf("--shard %d: allowed: 0..%d", e.shard, spec.What.Shards-1))
		}
		question.Shard = new(ringleader.Shard(e.shard))
	}

	confinement, err := e.confineWrites(cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	temporary, err := os.MkdirTemp("", "ringleader-explain")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temporary)
	written := filepath.Join(temporary, "written")
	if err := os.Mkdir(written, 0o700); err != nil {
		return err
	}
	show, stop := cli.ShowStages(cmd)
	s := debugging.Session{
		Opener: found.opener, Job: spec, Cache: filepath.Join(temporary, "cache"), Notes: &printable.Writer{To: show},
		Debug: program.Debug{Input: os.Stdin, Output: os.Stderr, ReplayFolder: written, Confinement: confinement},
	}
	explanation, err := s.Explain(cmd.Context(), question)
	stop()
	if err != nil {
		return err
	}
	return cli.WriteResult(cmd, e.json, explanation, func(w io.Writer) error { return explanation.Print(w, e.top) })
}

// confineWrites checks --allow-write, and warns if the kernel cannot protect the other files.
func (e *explainFlags) confineWrites(warn io.Writer) (*program.Confinement, error) {
	confinement := &program.Confinement{}
	for _, given := range e.writable {
		if _, err := os.Stat(given); err != nil {
			return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--allow-write: %w; expected an existing file or folder", err))
		}
		path, err := filepath.Abs(given)
		if err != nil {
			return nil, err
		}
		confinement.Writable = append(confinement.Writable, path)
	}
	if err := sandbox.Check(); err != nil {
		fmt.Fprintln(warn, "warning: the program's native code and child processes can change your files, because", err)
	}
	return confinement, nil
}

// adaptJob returns a run's job as this machine replays it.
func (e *explainFlags) adaptJob(stored job.Spec, notes io.Writer) (job.Spec, error) {
	if !stored.What.HasProgram() {
		return job.Spec{}, exitcode.With(exitcode.Input, errors.New("the run trains a built-in model; want a program or a script; "+
			"to get the weights before a step, train the job again with `ringleader local --stop-at STEP`, and --resume an earlier checkpoint"))
	}
	if !opener.Programs {
		return job.Spec{}, exitcode.With(exitcode.Usage,
			errors.New("a replay runs the code that is stored with the run; if you trust that code, pass --allow-programs"))
	}
	spec := stored
	spec.How.Secrets = "" // a stored job must not choose which of this user's variables it gets
	if err := setFromHere(&spec, e.set); err != nil {
		return job.Spec{}, err
	}
	if spec.What.Digest() != stored.What.Digest() {
		return job.Spec{}, exitcode.With(exitcode.Usage,
			fmt.Errorf("--set %q makes another job; allowed: settings outside the job digest, such as how.python", e.set))
	}
	if stored.How.Secrets != "" && spec.How.Secrets == "" {
		printNotes(notes, []string{"how.secrets is not inherited from the stored job; if the program needs secrets, name yours with --set how.secrets=[NAME]"})
	}
	return spec, nil
}
