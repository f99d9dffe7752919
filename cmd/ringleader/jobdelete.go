package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// selectionFlags choose the jobs of job cancel and job delete.
type selectionFlags struct {
	client.Selection
	dryRun, asJSON bool
}

func (s *selectionFlags) register(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&s.Sweep, "sweep", "", "KEY: the jobs of the sweep with this key, instead of IDs")
	f.StringVar(&s.Owner, "owner", "", "NAME: owner of the sweep, if several people have its key")
	f.BoolVar(&s.dryRun, "dry-run", false, "show what would happen, and change nothing")
	f.BoolVar(&s.asJSON, "json", false, "print JSON")
	cmd.Args = func(_ *cobra.Command, args []string) error {
		s.Jobs = args
		return s.Check()
	}
}

func jobCancel() *cobra.Command {
	var chosen selectionFlags
	cmd := &cobra.Command{
		Use: "cancel ID...", Short: "End jobs; their checkpoints stay",
		Example: "  ringleader job cancel job-abcdefghij\n  ringleader job cancel --sweep tune",
	}
	chosen.register(cmd)
	return clusterCommand(cmd, listJobIDs, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		jobs, err := cl.CancelJobs(ctx, chosen.Selection, chosen.dryRun)
		if chosen.asJSON && (err == nil || len(jobs) > 0) {
			return errors.Join(err, writeJSON(out, "-", api.DescribeJobs(jobs)))
		}
		for _, j := range jobs {
			if chosen.dryRun {
				fmt.Fprintf(out, "would cancel %s, which is %s\n", j.Id, api.StateName(j.State))
			} else {
				fmt.Fprintf(out, "%s %s: %s\n", j.Id, api.StateName(j.State), j.Reason)
			}
		}
		if err == nil && len(jobs) == 0 {
			fmt.Fprintln(out, "all jobs of the sweep have ended")
		}
		return err
	})
}

func jobDelete() *cobra.Command {
	var chosen selectionFlags
	cmd := &cobra.Command{
		Use: "delete ID...", Short: "Delete ended jobs with their checkpoints, curves and logs",
		Long: `
This cannot be undone. If one of the jobs cannot be deleted, none is. A store stays if
another job has it too, or if it is not below the coordinators' --stores. The archive
of a project goes with its last job.`,
		Example: "  ringleader job delete job-abcdefghij\n  ringleader job delete --sweep tune --dry-run",
	}
	chosen.register(cmd)
	return clusterCommand(cmd, listJobIDs, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		plan, err := cl.PlanDeletion(ctx, chosen.Selection)
		if err == nil && !chosen.dryRun {
			err = cl.DeleteJobs(ctx, plan)
		}
		if err != nil {
			return err
		}
		if chosen.asJSON {
			return writeJSON(out, "-", api.DescribeDeletions(plan))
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
		fmt.Fprintln(w, deleted, d.Label())
		for i, r := range []*api.Removal{&d.Store, d.Archive} {
			switch kind := [...]string{"store", "project"}[i]; {
			case r == nil:
			case r.Removed:
				fmt.Fprintf(w, "  %s %s %s\n", removed, kind, r.URL)
			default:
				fmt.Fprintf(w, "  %s %s %s: %s\n", kept, kind, r.URL, r.Reason)
			}
		}
	}
	fmt.Fprintf(w, "%s %s of files in all\n", removed, printable.Bytes(api.SumRemoved(list)))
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
