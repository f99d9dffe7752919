package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runlog"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func jobLogs() *cobra.Command {
	var cluster clusterFlags
	var only string
	var follow, asJSON bool
	var allRuns bool
	cmd := &cobra.Command{
		Use: "logs RUN", Short: "Show what the workers of a job have logged",
		Long: `
Each worker keeps the last MiB of its log in the job's store. It adds new lines within 2
seconds, or within 10 once its log is large. On a terminal, lines omit the date, job and
generation. With --follow, the job's step and loss go to standard error.`,
		Example: "  ringleader job logs job-abcdefghij --follow\n  ringleader job logs s3://bucket/run --worker w-1",
		RunE: func(cmd *cobra.Command, args []string) error {
			coordinators := cluster.connect()
			defer coordinators.close()
			run, err := coordinators.findExistingRun(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			store, _, err := run.opener.Stores.OpenRun(cmd.Context(), run.url)
			if err != nil {
				return err
			}
			defer store.Close()
			var hasEnded func() (bool, error)
			if follow {
				hasEnded = coordinators.followJob(cmd.Context(), run.job, cmd.ErrOrStderr())
			}
			printLine := chooseLineFormat(cmd.OutOrStdout(), asJSON)
			reader := runlog.Reader{Only: ringleader.WorkerID(only)}
			if !allRuns {
				reader.Run = run.opener.Stores.Names().FindLogged(cmd.Context(), run.newRequest())
			}
			readNew := func() ([]runlog.Line, error) { return reader.ReadNew(cmd.Context(), store) }
			err = runlog.Follow(cmd.Context(), readNew, hasEnded, func(lines []runlog.Line) error {
				for _, l := range lines {
					if err := printLine(l); err != nil {
						return err
					}
				}
				return nil
			})
			switch {
			case err != nil && cmd.Context().Err() != nil:
				return exitcode.With(exitcode.Interrupted, fmt.Errorf("interrupted; %s is not affected", args[0]))
			case checkpoints.HasKind(err):
				return open.WithStoreCode(err)
			}
			return err
		},
	}
	cmd.Flags().StringVar(&only, "worker", "", "NAME: lines of this worker only")
	cmd.Flags().BoolVar(&allRuns, "all-runs", false, "also show the lines of the other runs in the same store")
	cmd.Flags().BoolVar(&follow, "follow", false, "show new lines until the job ends, or until Ctrl-C if RUN is not a job")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print each line as JSON")
	cluster.registerFlags(cmd)
	cmd.ValidArgsFunction = completeID(&cluster, listJobIDs)
	return cmd
}

// chooseLineFormat returns a function that prints a line of a log.
func chooseLineFormat(w io.Writer, asJSON bool) func(runlog.Line) error {
	format := runlog.Line.String
	if cli.TerminalWidth(w) > 0 {
		format = runlog.Line.Brief
	}
	return func(l runlog.Line) error {
		if asJSON {
			return json.NewEncoder(w).Encode(map[string]any{"time": l.Time.UTC(), "worker": l.Worker, "level": l.Level, "message": l.Message, "run": l.Run, "fields": l.Fields})
		}
		_, err := fmt.Fprintln(w, format(l))
		return err
	}
}

// progressGap is the least time between two lines with the progress of a followed job.
const progressGap = 5 * time.Second

// followJob returns a function that reports whether a job has ended, and writes its progress to w.
// The job is nil for a run without one, which never ends.
func (c *connection) followJob(ctx context.Context, followed *rpcpb.JobInfo, w io.Writer) func() (bool, error) {
	var shownStep int64
	var shownAt time.Time
	return func() (bool, error) {
		if followed == nil {
			return false, nil
		}
		j, err := c.getJob(ctx, followed.Id)
		if err != nil {
			return false, nil // without coordinators, the next look tries again
		}
		if p := j.Progress; p != nil && p.Step != shownStep && (j.EndedMs != 0 || time.Since(shownAt) >= progressGap) {
			shownStep, shownAt = p.Step, time.Now()
			fmt.Fprintf(w, "step %s, loss %.4g\n", formatStep(api.DescribeJob(j), " of "), p.Loss)
		}
		return j.EndedMs != 0, nil
	}
}
