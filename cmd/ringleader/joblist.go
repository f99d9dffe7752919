package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/inputs"
	"github.com/ringleader-dev/ringleader/job/sweep"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// listFlags choose the jobs of job list.
type listFlags struct {
	states      []string
	owner, name string
	filter      rpcpb.JobFilter // without the name
	limit       int
}

func jobList() *cobra.Command {
	var choice listFlags
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list", Short: "List the jobs of a cluster",
		Example: "  ringleader job list\n  ringleader job list --state queued,running --owner ann\n" +
			"  ringleader job list --search nightly\n  ringleader job list --sweep tune",
		PreRunE: func(*cobra.Command, []string) error { return exitcode.With(exitcode.Usage, choice.check()) },
	}
	f := cmd.Flags()
	f.StringSliceVar(&choice.states, "state", nil,
		"STATE,...: only jobs in these states: "+strings.Join(api.StateNames(), ", "))
	f.StringVar(&choice.owner, "owner", "", "NAME: only jobs that this person submitted")
	f.StringVar(&choice.name, "name", "", "NAME: only jobs with this name")
	f.StringVar(&choice.filter.Queue, "queue", "", "NAME: only jobs in this queue")
	f.StringVar(&choice.filter.Sweep, "sweep", "", "KEY: only the jobs of the sweep with this key")
	f.StringVar(&choice.filter.Search, "search", "", "WORDS: only jobs that have each word in their name, key, owner or queue, or at the start of their id, job digest or a state digest")
	f.BoolVar(&choice.filter.Archived, "archived", false, "list the jobs that ended before the newest 1,000, instead of the others")
	f.IntVar(&choice.limit, "limit", 0, "N: only the newest N of these jobs (default: all)")
	cli.AddJSONSwitch(cmd, &asJSON)
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		list, err := cl.ListPage(ctx, &rpcpb.ListJobsRequest{Filter: &choice.filter})
		if err != nil {
			return err
		}
		choice.noteArchived(ctx, cl, list.Jobs, cmd.ErrOrStderr())
		// Scripts count columns from the left, and the reason has blanks. New columns go between.
		const header = "JOB\tNAME\tOWNER\tSTATE\tSTEP\tAGE\tKEY\tQUEUE\tREASON"
		return cli.PrintList(out, asJSON, choice.chooseJobs(api.DescribeJobs(list.Jobs)), header, func(j api.Job) string {
			age := formatAge(time.Since(j.Submitted))
			return strings.Join([]string{
				j.ID, j.Name, j.Owner, j.State, formatStep(j, "/"), age,
				cmp.Or(sweep.ChosenKey(j.Key), "-"), cmp.Or(j.Queue, "-"), j.Reason,
			}, "\t")
		}, "REASON", "QUEUE", "OWNER", "KEY", "NAME")
	})
}

func (c *listFlags) check() error {
	for _, s := range c.states {
		if !slices.Contains(api.StateNames(), s) {
			return fmt.Errorf("--state %q: allowed: %s", s, strings.Join(api.StateNames(), ", "))
		}
	}
	if c.limit < 0 {
		return fmt.Errorf("--limit %d: allowed: a number above 0, or 0 for all jobs", c.limit)
	}
	return nil
}

// chooseJobs returns the jobs to list, oldest first.
func (c *listFlags) chooseJobs(jobs []api.Job) []api.Job {
	jobs = slices.DeleteFunc(jobs, func(j api.Job) bool {
		return len(c.states) > 0 && !slices.Contains(c.states, j.State) ||
			c.owner != "" && c.owner != j.Owner || c.name != "" && c.name != j.Name
	})
	if c.limit > 0 {
		return jobs[max(0, len(jobs)-c.limit):]
	}
	return jobs
}

// noteArchived says so if a search by words, name or sweep leaves out archived jobs.
func (c *listFlags) noteArchived(ctx context.Context, cl *client.Client, listed []*rpcpb.JobInfo, warn io.Writer) {
	if c.filter.Archived || c.filter.Search+c.filter.Sweep+c.name == "" {
		return
	}
	filter := proto.CloneOf(&c.filter)
	filter.Archived, filter.Name = true, c.name
	archive, err := cl.ListPage(ctx, &rpcpb.ListJobsRequest{Filter: filter})
	if err != nil {
		return // the list itself is complete
	}
	// A leader without an archive answers with the listed jobs again.
	isListed := map[string]bool{}
	for _, j := range listed {
		isListed[j.Id] = true
	}
	others := slices.DeleteFunc(archive.Jobs, func(j *rpcpb.JobInfo) bool { return isListed[j.Id] })
	if len(c.chooseJobs(api.DescribeJobs(others))) > 0 {
		fmt.Fprintln(warn, "ringleader: note: archived jobs match too; --archived lists them")
	}
}

// formatAge returns a time in its largest unit: 40s, 5m, 3h, 12d. The clocks of the coordinators
// may be ahead, so an age can be negative, and is then shown as 0s.
func formatAge(age time.Duration) string {
	day := 24 * time.Hour
	for _, unit := range []struct {
		least, size time.Duration
		name        string
	}{{2 * day, day, "d"}, {2 * time.Hour, time.Hour, "h"}, {2 * time.Minute, time.Minute, "m"}} {
		if age >= unit.least {
			return fmt.Sprint(int64(age/unit.size), unit.name)
		}
	}
	return fmt.Sprint(int64(max(0, age)/time.Second), "s")
}

// formatStep returns the job's step and, after a separator, its last step. Coordinators do not know
// the last step of a job that counts epochs.
func formatStep(j api.Job, separator string) string {
	if j.Steps == 0 {
		return fmt.Sprint(j.Step)
	}
	return fmt.Sprint(j.Step, separator, j.Steps)
}

func jobShow() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "show ID", Short: "Show the state, workers, checkpoints and history of a job",
		Example: "  ringleader job show job-abcdefghij",
	}
	cli.AddJSONSwitch(cmd, &asJSON)
	show := func(ctx context.Context, cl *client.Client, args []string, out io.Writer) error {
		j, err := cl.Get(ctx, args[0])
		if err != nil {
			return err
		}
		if asJSON {
			return cli.WriteJSON(out, "-", api.DescribeJob(j))
		}
		return printJob(out, api.DescribeJob(j))
	}
	return clusterCommand(cmd, listJobIDs, show)
}

func printJob(w io.Writer, j api.Job) error {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintf(t,
		"job\t%s\nkey\t%s\nname\t%s\nowner\t%s\nstate\t%s\nreason\t%s\njob digest\t%s\nstep\t%s\nstore\t%s\n",
		j.ID, j.Key, j.Name, j.Owner, j.State, j.Reason, j.JobDigest, formatStep(j, " of "), j.Store())
	if spec, err := job.FromCanonical(j.Spec); err == nil && spec.What.Start.From != "" {
		fmt.Fprintf(t, "started from\t%s\n", printable.Escape(spec.What.Start.From))
	}
	if spec, err := job.FromCanonical(j.Spec); err == nil && spec.What.Program.DataSample != "" {
		fmt.Fprintf(t, "inputs\t%s\n", inputs.Summarize(&spec.What.Program))
	}
	if j.DeviceHours > 0 {
		fmt.Fprintf(t, "device hours\t%.4f\n", j.DeviceHours)
	}
	if j.StoredFiles > 0 {
		fmt.Fprintf(t, "stored files\t%d\n", j.StoredFiles)
	}
	if j.GitCommit != "" {
		tree := "clean"
		if j.GitDirty {
			tree = "dirty"
		}
		fmt.Fprintf(t, "git commit\t%s (%s)\n", printable.Escape(j.GitCommit), tree)
	}
	if j.Queue != "" {
		fmt.Fprintf(t, "queue\t%s\n", j.Queue)
	}
	if expiry := formatExpiry(j); expiry != "" {
		fmt.Fprintf(t, "expires\t%s\n", expiry)
	}
	if g, p := j.Gang(), j.Progress; g != nil {
		for rank, id := range g.Members {
			if _, isAbsent := g.FindAbsence(id); isAbsent {
				continue
			}
			speed := ""
			if p != nil && p.Generation == g.Number && rank < len(p.ShardSeconds) {
				speed = fmt.Sprintf(", %.3g s a shard", p.ShardSeconds[rank])
			}
			fmt.Fprintf(t, "rank %d\t%s%s\n", rank, id, speed)
		}
		if g.RingTransport != "" {
			fmt.Fprintf(t, "ring transport\t%s\n", g.RingTransport)
		}
	}
	if best := j.FormatBest(); best != "" {
		fmt.Fprintf(t, "best\t%s\n", best)
	}
	for _, c := range j.Checkpoints {
		fmt.Fprintf(t, "checkpoint\tstep %d, state digest %s, %s\n", c.Step, c.StateDigest, c.Directory)
	}
	fmt.Fprintln(t)
	for _, e := range j.Events {
		fmt.Fprintf(t, "%s\t+%.1f s\t%s\n", e.Time.Format(time.DateTime), e.Time.Sub(j.Submitted).Seconds(), e.Text)
	}
	return t.Flush()
}
