package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/backends"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/runlog"
)

func jobLogs() *cobra.Command {
	var cluster clusterFlags
	var only string
	var follow bool
	cmd := &cobra.Command{
		Use: "logs RUN", Short: "Show what the workers of a job have logged",
		Long: aboutRuns + `

Each worker keeps its newest MiB in the store of the job, and adds new lines within
10 seconds.`,
		Example: "  ringleader job logs job-abcdefghij --follow\n  ringleader job logs s3://bucket/run --worker w-1",
		RunE: func(cmd *cobra.Command, args []string) error {
			coordinators := cluster.connect()
			defer coordinators.close()
			run, err := coordinators.findRun(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			store, _, err := run.opener.OpenRun(cmd.Context(), run.url)
			if err != nil {
				return err
			}
			defer store.Close()
			var hasEnded func() (bool, error)
			if follow {
				hasEnded = func() (bool, error) { return run.job != nil && coordinators.hasEnded(cmd.Context(), run.job.Id), nil }
			}
			reader := runlog.Reader{Only: ringleader.WorkerID(only)}
			readNew := func() ([]runlog.Line, error) { return reader.ReadNew(cmd.Context(), store) }
			err = runlog.Follow(cmd.Context(), readNew, hasEnded, func(lines []runlog.Line) error {
				for _, l := range lines {
					if _, err := fmt.Fprintln(cmd.OutOrStdout(), l); err != nil {
						return err
					}
				}
				return nil
			})
			switch {
			case err != nil && cmd.Context().Err() != nil:
				return exitcode.With(exitcode.Interrupted, fmt.Errorf("interrupted; %s is not affected", args[0]))
			case checkpoints.HasKind(err):
				return backends.WithStoreCode(err)
			}
			return err
		},
	}
	cmd.Flags().StringVar(&only, "worker", "", "NAME: lines of this worker only")
	cmd.Flags().BoolVar(&follow, "follow", false, "show new lines until the job ends, or until Ctrl-C if RUN is no job")
	cluster.registerFlags(cmd)
	cmd.ValidArgsFunction = completeID(&cluster, listJobIDs)
	return cmd
}

// hasEnded reports whether the coordinators say that the job has ended.
func (c *connection) hasEnded(ctx context.Context, id string) bool {
	j, err := c.getJob(ctx, id)
	return err == nil && j.EndedMs != 0 // without coordinators, the next look tries again
}
