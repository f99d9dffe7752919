package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/kept"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// selectionFlags choose the jobs of job cancel and job delete.
type selectionFlags struct {
	client.Selection
	dryRun, asJSON bool
}

func (s *selectionFlags) register(cmd *cobra.Command, check func(client.Selection) error) {
	f := cmd.Flags()
	f.StringVar(&s.Sweep, "sweep", "", "KEY: the jobs of the sweep with this key, instead of IDs")
	f.StringVar(&s.Owner, "owner", "", "NAME: owner of the given keys or sweep")
	f.BoolVar(&s.dryRun, "dry-run", false, "show what would happen, and change nothing")
	f.BoolVar(&s.asJSON, "json", false, "print JSON")
	cmd.Args = func(_ *cobra.Command, args []string) error {
		s.Jobs = args
		return check(s.Selection)
	}
}

// warnOfOwner warns if a key or a sweep has found the job of a person whom the command does not
// name.
func (s *selectionFlags) warnOfOwner(w io.Writer, person, id, owner string) {
	if owner != "" && owner != person && s.Owner == "" && !slices.Contains(s.Jobs, id) {
		fmt.Fprintln(w, printable.Escape(fmt.Sprintf("ringleader: warning: job %s belongs to %s, and was found by its key; "+
			"the safe form is its id, or --owner %[2]s", id, owner)))
	}
}

// warnOfNamesake warns if a name other than its id has found a job that may be another team's.
func warnOfNamesake(cl *client.Client, j *rpcpb.JobInfo, names ...string) {
	if text := cl.DescribeNamesake(j); text != "" && !slices.Contains(names, j.Id) {
		fmt.Fprintln(stderr, printable.Escape("ringleader: warning: "+text))
	}
}

// printWarning prints the warning in the leader's answer to a submission or a change.
func printWarning(j *rpcpb.JobInfo) {
	if j.GetWarning() != "" {
		fmt.Fprintln(stderr, "ringleader: warning:", printable.Escape(j.Warning))
	}
}

// nameHolder returns " of ada in queue ads", or as much of it as is known.
func nameHolder(owner, queue string) (text string) {
	if owner != "" {
		text = " of " + owner
	}
	if queue != "" {
		text += " in queue " + queue
	}
	return printable.Escape(text)
}

func jobCancel() *cobra.Command {
	var chosen selectionFlags
	cmd := &cobra.Command{
		Use: "cancel ID...", Short: "Save the last step of jobs, and end them",
		Long: `
The command waits until each job has ended, and names the step that is kept. A job
gets as long to save it as after SIGTERM, so a job that hangs ends too. With --owner
alone, the command cancels all of that person's jobs, even if the person is locked out.`,
		Example: "  ringleader job cancel job-abcdefghij\n  ringleader job cancel --sweep tune\n  ringleader job cancel --owner ada --dry-run",
	}
	chosen.register(cmd, client.Selection.CheckCancellation)
	return clusterCommand(cmd, listJobIDs, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		jobs, err := cl.CancelJobs(ctx, chosen.Selection, chosen.dryRun)
		if !chosen.dryRun {
			awaitCancelled(ctx, cl, jobs)
		}
		for _, j := range jobs {
			chosen.warnOfOwner(cmd.ErrOrStderr(), cl.Person(), j.Id, j.Owner)
			warnOfNamesake(cl, j, chosen.Jobs...)
		}
		if chosen.asJSON && (err == nil || len(jobs) > 0) {
			return errors.Join(err, cli.WriteJSON(out, "-", api.DescribeJobs(jobs)))
		}
		for _, j := range jobs {
			if chosen.dryRun {
				fmt.Fprintf(out, "would cancel %s%s, which is %s\n", j.Id, nameHolder(j.Owner, j.Queue), api.StateName(j.State))
			} else {
				fmt.Fprintf(out, "%s %s: %s\n", j.Id, api.StateName(j.State), j.Reason)
			}
		}
		if err == nil && len(jobs) == 0 && chosen.Sweep == "" {
			fmt.Fprintf(out, "all jobs%s have ended\n", nameHolder(chosen.Owner, ""))
		} else if err == nil && len(jobs) == 0 {
			fmt.Fprintln(out, "all jobs of the sweep have ended")
		}
		return err
	})
}

// cancelLimit is how long job cancel waits. It covers a step that hangs, and then a checkpoint.
const cancelLimit = 90 * time.Second

// awaitCancelled replaces each job with its latest description. One that is still saving a large
// state at the limit ends later.
func awaitCancelled(ctx context.Context, cl *client.Client, jobs []*rpcpb.JobInfo) {
	ctx, cancel := context.WithTimeout(ctx, cancelLimit)
	defer cancel()
	for i, j := range jobs {
		if j.EndedMs == 0 {
			// The job ends without this command too.
			_ = cl.Watch(ctx, j.Id, func(now *rpcpb.JobInfo) error {
				jobs[i] = now
				return nil
			})
		}
	}
}

func jobDelete() *cobra.Command {
	var chosen selectionFlags
	cmd := &cobra.Command{
		Use: "delete ID...", Short: "Delete ended jobs with their checkpoints, curves and logs",
		Long: `
This cannot be undone. If one of the jobs cannot be deleted, none is. Only files that
the jobs have written are removed, and the command names those that stay. A store is
kept if another job or run also uses it, or if it is outside the coordinators' --stores.
A project's archive is deleted with the last job that uses it.`,
		Example: "  ringleader job delete job-abcdefghij\n  ringleader job delete --sweep tune --dry-run",
	}
	chosen.register(cmd, client.Selection.Check)
	return clusterCommand(cmd, listJobIDs, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		plan, err := cl.PlanDeletion(ctx, chosen.Selection)
		for _, d := range plan {
			chosen.warnOfOwner(cmd.ErrOrStderr(), cl.Person(), d.Id, d.Owner)
		}
		if err == nil && !chosen.dryRun {
			err = cl.DeleteJobs(ctx, plan)
		}
		if err != nil {
			return err
		}
		if chosen.asJSON {
			return cli.WriteJSON(out, "-", api.DescribeDeletions(plan))
		}
		printDeletions(out, api.DescribeDeletions(plan), chosen.dryRun)
		return nil
	})
}

func printDeletions(w io.Writer, list []api.Deletion, dryRun bool) {
	deleted, removed, kept := "deleted", "removed", "kept"
	if dryRun {
		deleted, removed, kept = "would delete", "would remove", "would keep"
	}
	for _, d := range list {
		fmt.Fprintln(w, deleted, d.Label()+nameHolder(d.Owner, d.Queue))
		for i, r := range []*api.Removal{&d.Store, d.Archive} {
			switch kind := [...]string{"store", "project"}[i]; {
			case r == nil:
			case r.Removed && r.LeftCount > 0:
				fmt.Fprintf(w, "  %s the job's files in %s %s\n", removed, kind, r.URL)
				for _, f := range r.Named() {
					fmt.Fprintf(w, "    %s %s: %s\n", kept, printable.Escape(f.Name), f.Reason)
				}
				if n := r.Unnamed(); n > 0 {
					fmt.Fprintf(w, "    %s %d more\n", kept, n)
				}
			case r.Removed:
				fmt.Fprintf(w, "  %s %s %s\n", removed, kind, r.URL)
			default:
				fmt.Fprintf(w, "  %s %s %s: %s\n", kept, kind, r.URL, r.Reason)
			}
		}
	}
	fmt.Fprintf(w, "%s %s of files in all\n", removed, printable.Bytes(api.SumRemoved(list)))
}

func jobKeep() *cobra.Command {
	var undo, asJSON bool
	cmd := &cobra.Command{
		Use: "keep ID", Short: "Exempt a job from --keep-ended and from pruning",
		Long: `
The job and its files then stay until someone deletes it. The job need not have ended.
Its store gets a mark, which counts even if the cluster forgets the job.`,
		Example: "  ringleader job keep job-abcdefghij\n  ringleader job keep job-abcdefghij --undo",
	}
	cmd.Flags().BoolVar(&undo, "undo", false, "let the job expire as others do, counted from its end")
	cli.AddJSONSwitch(cmd, &asJSON)
	return clusterCommand(cmd, listJobIDs, func(ctx context.Context, cl *client.Client, args []string, out io.Writer) error {
		action := rpcpb.JobAction_JOB_ACTION_KEEP
		if undo {
			action = rpcpb.JobAction_JOB_ACTION_UNKEEP
		}
		info, err := cl.Control(ctx, args[0], action)
		if err != nil {
			return err
		}
		warnOfNamesake(cl, info, args[0])
		if !info.StoreAgrees {
			if err := updateMark(ctx, info); err == nil {
				info.Warning = ""
			} else if info.Warning == "" {
				info.Warning = kept.WarnOfStore(info.Kept, err.Error())
			} else {
				info.Warning += "; this machine cannot do it either: " + err.Error()
			}
		}
		printWarning(info)
		j := api.DescribeJob(info)
		return cli.PrintValue(out, asJSON, j, "%s expires %s\n", j.ID, cmp.Or(formatExpiry(j), "as other jobs do"))
	})
}

// formatExpiry says when a job expires. It is empty if no time is set, and no one keeps the job.
func formatExpiry(j api.Job) string {
	if j.Kept {
		return "never: it is kept"
	} else if j.Expires.IsZero() {
		return ""
	}
	return j.Expires.Format(time.DateTime) + " UTC, with its files; `ringleader job keep` prevents that"
}

// formatKeepEnded writes seconds as a value of --keep-ended.
func formatKeepEnded(seconds int64) string {
	const hour, day = 3600, 24 * 3600
	switch {
	case seconds == 0:
		return "-"
	case seconds%day == 0:
		return fmt.Sprint(seconds/day, "d")
	case seconds%hour == 0:
		return fmt.Sprint(seconds/hour, "h")
	}
	return fmt.Sprint(seconds, "s")
}

// parseKeepEnded reads the value of --keep-ended. It has no unit m, which people take for months.
func parseKeepEnded(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	last := len(text) - 1
	unit := map[byte]time.Duration{'d': 24 * time.Hour, 'h': time.Hour, 's': time.Second}[text[last]]
	n, err := strconv.ParseUint(text[:last], 10, 16)
	if err != nil || n == 0 || unit == 0 {
		return 0, fmt.Errorf("--keep-ended %q: allowed: 1 to 65535 days, hours or seconds, as in 90d, 12h, 30s", text)
	}
	return time.Duration(n) * unit, nil
}
