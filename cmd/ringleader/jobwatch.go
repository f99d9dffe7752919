package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/divergence"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// waitFlags are the flags of commands that wait for the end of a job.
type waitFlags struct {
	timeout      time.Duration
	asJSON       bool
	cancelOnExit bool
}

func (w *waitFlags) registerFlags(f *pflag.FlagSet) {
	f.DurationVar(&w.timeout, "timeout", 0, "TIME: stop waiting after this time, as in 6h; the exit code is then 4")
	f.BoolVar(&w.asJSON, "json", false, "print the job as a line of JSON, and while waiting another after each change")
	f.BoolVar(&w.cancelOnExit, "cancel-on-exit", false, "cancel the job if the command ends before the job")
}

func (w *waitFlags) check() error {
	if w.timeout < 0 {
		return fmt.Errorf("--timeout %v: allowed: a time above 0, or 0 for no limit", w.timeout)
	}
	return nil
}

func jobWatch() *cobra.Command {
	var cluster clusterFlags
	var waiting waitFlags
	cmd := &cobra.Command{
		Use: "watch ID", Short: "Show the progress of a job until it ends",
		Long:    "The exit code is 0 if the job succeeds. An interrupted command does not stop the job.",
		Example: "  ringleader job watch job-abcdefghij",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := waiting.check(); err != nil {
				return exitcode.With(exitcode.Usage, err)
			}
			return cluster.withClient(func(cl *client.Client) error { return waiting.waitForJob(cmd, cl, args[0]) })
		},
	}
	waiting.registerFlags(cmd.Flags())
	cluster.registerFlags(cmd)
	cmd.ValidArgsFunction = completeID(&cluster, listJobIDs)
	return cmd
}

// cancelTime bounds how long a command that ends early tries to cancel its job.
const cancelTime = 10 * time.Second

// waitForJob shows the progress of a job until it ends. It returns an error unless the job
// succeeds. While a job is paused, waitForJob waits.
func (w *waitFlags) waitForJob(cmd *cobra.Command, cl *client.Client, id string) error {
	ctx, stop := cmd.Context(), func() {}
	if w.timeout > 0 {
		ctx, stop = context.WithTimeout(ctx, w.timeout)
	}
	defer stop()
	follow := followProgress
	if w.asJSON {
		follow = followJSON
	}
	last, err := follow(ctx, cmd, cl, id)
	if err == nil {
		if !w.asJSON {
			printEnd(ctx, cmd.ErrOrStderr(), cl, last)
		}
		warnIfPruned(last)
		return judgeJob(last, id)
	}
	fate := "continues"
	if last.GetState() == rpcpb.JobState_JOB_STATE_PAUSED {
		fate = "stays paused"
	}
	if w.cancelOnExit {
		fate = "is cancelled"
		last, stop := context.WithTimeout(context.WithoutCancel(ctx), cancelTime)
		defer stop()
		if _, err := cl.Control(last, id, rpcpb.JobAction_JOB_ACTION_CANCEL); err != nil {
			fate = "is not cancelled: " + err.Error()
		}
	}
	switch {
	case cmd.Context().Err() != nil:
		return exitcode.With(exitcode.Interrupted, fmt.Errorf("interrupted; job %s %s", id, fate))
	case ctx.Err() != nil:
		return exitcode.With(exitcode.Unreachable, fmt.Errorf("job %s has not ended after %v (--timeout), and %s",
			id, w.timeout, fate))
	case w.cancelOnExit:
		return exitcode.WithStatus(fmt.Errorf("%w; job %s %s", err, id, fate))
	}
	return exitcode.WithStatus(err)
}

// endLimit bounds the search for a traceback, which only adds to the job's error.
const endLimit = 5 * time.Second

// printEnd names the best step of a job that has succeeded, or prints the traceback of its failure.
func printEnd(ctx context.Context, w io.Writer, cl *client.Client, j *rpcpb.JobInfo) {
	hasBest := j.State == rpcpb.JobState_JOB_STATE_SUCCEEDED && !runname.GuessesBest(j.Spec)
	if best := api.DescribeJob(j).FormatBest(); best != "" && hasBest {
		fmt.Fprintln(w, "best:", printable.Escape(best))
	}
	if !runs.HasTraceback(j) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, endLimit)
	defer cancel()
	run, err := (&connection{dialed: cl}).reachStore(ctx, j)
	if err != nil {
		return // the caller may not read the logs
	}
	for _, line := range runs.ReadTraceback(ctx, run.opener.Stores, run.url, j) {
		fmt.Fprintln(w, printable.Escape(line))
	}
}

// judgeJob returns an error unless the job has succeeded.
func judgeJob(j *rpcpb.JobInfo, id string) error {
	switch j.GetState() {
	case rpcpb.JobState_JOB_STATE_FAILED:
		if raised := objection.Decode(j.GetReasonDetail().GetObjections()); raised != nil && !strings.Contains(j.Reason, raised.Error()) {
			return fmt.Errorf("job %s failed: %w", id, raised) // its reason has been cut off
		}
		return exitcode.WithReason(j.Reason, fmt.Errorf("job %s failed: %s", id, divergence.AddAdvice(j.Reason, j.Spec, j.Id)))
	case rpcpb.JobState_JOB_STATE_CANCELLED:
		return fmt.Errorf("job %s was cancelled at step %s", id, formatStep(api.DescribeJob(j), " of "))
	}
	return nil
}

// followProgress shows events and progress on standard error. It returns the job when it has ended.
func followProgress(
	ctx context.Context, cmd *cobra.Command, cl *client.Client, id string,
) (last *rpcpb.JobInfo, err error) {
	show := cli.NewDisplay(cmd.ErrOrStderr())
	defer show.Done()
	var seen history.SeenEvents
	err = cl.Watch(ctx, id, func(j *rpcpb.JobInfo) error {
		last = j
		for _, e := range seen.SelectNew(j.Events) {
			if !history.RepeatsError(j, e) {
				show.Note(e.Text)
			}
		}
		s := progress.DescribeJob(j)
		s.Step, s.Loss = ringleader.Step(api.CurrentStep(j)), j.GetProgress().GetLoss()
		if spec, err := job.FromCanonical(j.Spec); err == nil {
			s.ExampleNoun = spec.What.ExampleNoun()
		}
		show.Update(s)
		return nil
	})
	return last, err
}

// followJSON writes a line to standard output whenever the state, the reason or the history of the
// job has changed. A line has only the events since the line before, and no spec.
func followJSON(
	ctx context.Context, cmd *cobra.Command, cl *client.Client, id string,
) (last *rpcpb.JobInfo, err error) {
	var shown uint64
	err = cl.Watch(ctx, id, func(j *rpcpb.JobInfo) error {
		before := last
		last = j
		for len(j.Events) > 0 && j.Events[0].Number <= shown {
			j.Events = j.Events[1:]
		}
		if n := len(j.Events); n > 0 {
			shown = j.Events[n-1].Number
		} else if before != nil && before.State == j.State && before.Reason == j.Reason {
			return nil
		}
		return printJobLine(cmd.OutOrStdout(), j)
	})
	return last, err
}

// printJobLine writes a job without its spec as a line of JSON.
func printJobLine(out io.Writer, j *rpcpb.JobInfo) error {
	line := api.DescribeJob(j)
	line.Spec = nil
	return json.NewEncoder(out).Encode(line)
}
