package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/training"
)

func newJob() *cobra.Command {
	return cli.NewGroup("job", "Write, check, submit and control jobs", `
Where a command takes the ID of a job, it also takes the job's key.`,
		"  ringleader job init train.py > job.yaml\n  ringleader job submit job.yaml --wait",
		jobInit(), jobValidate(), jobParams(), jobSubmit(), jobList(), jobShow(), jobWatch(), jobLogs(), jobOutputs(), jobExport(), jobDownload(), jobSet(),
		jobPause(),
		jobControl("resume", "Continue a paused job, or move one to upgraded workers", resumeJob),
		jobCancel(),
		jobControl("retry", "Continue a failed or cancelled job from its newest checkpoint, or ask the pools again", (*client.Client).Retry),
		jobKeep(), jobDelete())
}

// controlFunc changes the state of the job with this id or key.
type controlFunc func(cl *client.Client, ctx context.Context, id string) (*rpcpb.JobInfo, error)

// resumeJob resumes a job, and warns if that has no effect. Every effect adds to the job's history.
func resumeJob(cl *client.Client, ctx context.Context, id string) (*rpcpb.JobInfo, error) {
	before, err := cl.Get(ctx, id)
	if err != nil {
		return nil, err
	}
	after, err := cl.Control(ctx, id, rpcpb.JobAction_JOB_ACTION_RESUME)
	isSame := func(a, b *rpcpb.Event) bool { return a.String() == b.String() }
	if err == nil && slices.EqualFunc(before.Events, after.Events, isSame) {
		fmt.Fprintf(stderr, "ringleader: warning: nothing has changed: job %s is not paused, and this call does not move it "+
			"to another numerics class; if it waits, `ringleader job show` says why\n", after.Id)
	}
	return after, err
}

func jobValidate() *cobra.Command {
	var asJSON bool
	var set []string
	cmd := &cobra.Command{
		Use: "validate FILE", Short: "Check a job file and its data set, and print the job's digest",
		Long:    "Jobs with the same digest give identical weights on machines of the same numerics class.\nPrograms also need the same modules, packages and examples.",
		Example: "  ringleader job validate job.yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			spec, m, err := opener.LoadJob(cmd.Context(), args[0], set)
			if err != nil {
				return err
			}
			digest := spec.What.Digest().String()
			if !asJSON {
				printNotes(cmd.OutOrStdout(), m.Notes())
			}
			return cli.PrintValue(cmd.OutOrStdout(), asJSON, cli.Fields{"job_digest": digest, "notes": append([]string{}, m.Notes()...)},
				"%s is valid; job digest %s\n", args[0], digest)
		},
	}
	addSetFlag(cmd, &set)
	return cli.AddJSONSwitch(cmd, &asJSON)
}

// printNotes prints how the program reads a job where that may surprise.
func printNotes(w io.Writer, notes []string) {
	for _, n := range notes {
		fmt.Fprintf(w, "note: %s\n", n)
	}
}

func jobControl(verb, short string, control controlFunc) *cobra.Command {
	var asJSON bool
	cmd := cli.AddJSONSwitch(&cobra.Command{Use: verb + " ID", Short: short, Example: "  ringleader job " + verb + " job-abcdefghij"}, &asJSON)
	return clusterCommand(cmd, listJobIDs, func(ctx context.Context, cl *client.Client, args []string, out io.Writer) error {
		j, err := control(cl, ctx, args[0])
		if err == nil {
			warnOfNamesake(cl, j, args[0])
			err = cli.PrintValue(out, asJSON, api.DescribeJob(j), "%s %s: %s\n", j.Id, api.StateName(j.State), j.Reason)
		}
		return err
	})
}

func jobSet() *cobra.Command {
	var asJSON bool
	cmd := clusterCommand(&cobra.Command{
		Use: "set ID FIELD=VALUE...", Short: "Change the priority, the limits or the workers of a job that has not ended",
		Long: `
The fields are how.queue, how.where, how.priority, how.preempt, how.time_limit,
how.workers.min, how.workers.max, how.max_restarts, and how.checkpoint.keep, keep_every
and keep_best. You can also set what.program.directory, and add and remove the names of
objections in what.program.waive.

A job that moves into a shared queue is shared. For that, an administrator can also change
how.queue of a job that has ended.`,
		Example: "  ringleader job set job-abcdefghij how.priority=5\n  ringleader job set nightly how.workers.max=4 how.where.rack=a7 how.time_limit=none",
	}, listJobIDs, func(ctx context.Context, cl *client.Client, args []string, out io.Writer) error {
		j, err := cl.Change(ctx, args[0], args[1:]...)
		if err == nil {
			warnOfNamesake(cl, j, args[0])
			printWarning(j)
			result := "changed" // an archived job has no history
			if n := len(j.Events); n > 0 {
				result = j.Events[n-1].Text
			}
			err = cli.PrintValue(out, asJSON, api.DescribeJob(j), "%s %s\n", j.Id, result)
		}
		return err
	})
	return cli.AddJSONSwitch(cmd, &asJSON)
}

func jobParams() *cobra.Command {
	var asJSON bool
	var set []string
	cmd := &cobra.Command{
		Use: "params FILE", Short: "List the parameters of a job's model",
		Long:    "The number of parameters depends on the data set that the job names.",
		Example: "  ringleader job params job.yaml\n  ringleader job params job.yaml --set what.model.preset=pinnerformer",
		RunE: func(cmd *cobra.Command, args []string) error {
			_, m, err := opener.LoadJob(cmd.Context(), args[0], set)
			if err != nil {
				return err
			}
			if asJSON {
				return cli.WriteJSON(cmd.OutOrStdout(), "-", describeParams(m))
			}
			printNotes(cmd.OutOrStdout(), m.Notes())
			return printParams(cmd.OutOrStdout(), m)
		},
	}
	addSetFlag(cmd, &set)
	return cli.AddJSONSwitch(cmd, &asJSON)
}

// describeParams returns the JSON of job params.
func describeParams(m training.Trainable) cli.Fields {
	tensors := []cli.Fields{}
	for _, g := range m.Groups() {
		for _, x := range g.Tensors {
			tensors = append(tensors, cli.Fields{"part": g.Name, "name": x.Name, "shape": append([]int{}, x.Shape...)})
		}
	}
	return cli.Fields{"parameters": m.Size(), "tensors": tensors, "notes": append([]string{}, m.Notes()...)}
}

// printParams prints the groups of parameters with their tensors. The tensors are left out if their
// shapes are those of the group before.
func printParams(w io.Writer, m training.Trainable) error {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(t, "PART\tSHAPE\tPARAMETERS")
	var previous []training.Tensor
	for _, g := range m.Groups() {
		repeated := slices.EqualFunc(g.Tensors, previous, func(a, b training.Tensor) bool { return slices.Equal(a.Shape, b.Shape) })
		previous = g.Tensors
		if repeated {
			fmt.Fprintf(t, "%s\tas before\t%s\n", g.Name, formatThousands(g.Parameters))
			continue
		}
		fmt.Fprintf(t, "%s\t\t%s\n", g.Name, formatThousands(g.Parameters))
		for _, x := range g.Tensors {
			shape := strings.Trim(strings.ReplaceAll(fmt.Sprint(x.Shape), " ", " x "), "[]")
			fmt.Fprintf(t, "  %s\t%s\t  %s\n", x.Name, shape, formatThousands(x.Len()))
		}
	}
	fmt.Fprintf(t, "total\t\t%s\n", formatThousands(m.Size()))
	return t.Flush()
}

// formatThousands writes a number with commas between thousands.
func formatThousands(n int) string {
	text := fmt.Sprint(n)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
