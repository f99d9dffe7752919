package main

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/app/runs/mlflow"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/place"
)

func jobExport() *cobra.Command {
	var cluster clusterFlags
	var server, experiment string
	var points int
	cmd := &cobra.Command{
		Use: "export RUN", Short: "Copy the curves and settings of a run to an MLflow tracking server",
		Long: `
You can repeat the command, for example after an error, and it continues the same MLflow
run. $MLFLOW_TRACKING_TOKEN, or $MLFLOW_TRACKING_USERNAME and $MLFLOW_TRACKING_PASSWORD,
are sent to the server.`,
		Example: "  ringleader job export job-abcdefghij --mlflow http://127.0.0.1:5000\n  ringleader job export run --mlflow https://mlflow.example.com --experiment shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkPoints(points); err != nil {
				return err
			}
			at, err := mlflow.Parse(server)
			if err != nil {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--mlflow: %w", err))
			}
			if user := os.Getenv("MLFLOW_TRACKING_USERNAME"); user != "" {
				at.User = url.UserPassword(user, os.Getenv("MLFLOW_TRACKING_PASSWORD"))
			}
			coordinators := cluster.connect()
			defer coordinators.close()
			s, err := summarizeRun(cmd, coordinators, args[0])
			if err != nil {
				return err
			}
			run := s.ForMLflow(experiment, points)
			if run.Status, err = findRunStatus(cmd.Context(), &cluster, s); err != nil {
				return err
			}
			id, err := mlflow.Server{URL: at, Token: os.Getenv("MLFLOW_TRACKING_TOKEN")}.Export(cmd.Context(), run)
			if err != nil {
				return exitcode.With(exitcode.Unreachable, fmt.Errorf("export to %s: %w; the command can be repeated", at.Redacted(), err))
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "run %s of experiment %s\n", id, experiment)
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&server, "mlflow", "", "URL: tracking server (required)")
	f.StringVar(&experiment, "experiment", "ringleader", "NAME: experiment of the run, which is created if it is missing")
	addPointsFlag(cmd, &points, 10_000)
	cluster.registerFlags(cmd)
	cmd.ValidArgsFunction = completeID(&cluster, listJobIDs)
	return cmd
}

// mlflowStatuses are the statuses of runs in MLflow, by the state of their job.
var mlflowStatuses = map[string]mlflow.Status{
	"queued": mlflow.Scheduled, "paused": mlflow.Scheduled, "running": mlflow.Running, "finishing": mlflow.Running,
	"succeeded": mlflow.Finished, "failed": mlflow.Failed, "cancelled": mlflow.Killed,
}

// findRunStatus returns the status of a run in MLflow. The coordinators know the state of a job,
// and the directory of a local run has it. Of a mere store it is only known whether it has the last
// step.
func findRunStatus(ctx context.Context, flags *clusterFlags, s *runs.Summary) (status mlflow.Status, err error) {
	if _, missing := os.Stat(s.Run); missing != nil && !place.IsURL(s.Run) {
		err := flags.withClient(func(cl *client.Client) error {
			j, err := cl.Get(ctx, s.Run)
			status = mlflowStatuses[api.StateName(j.GetState())]
			return exitcode.WithStatus(err)
		})
		return status, err
	}
	dir, _ := place.FromHere(s.Run) // the run has been read
	if text, err := os.ReadFile(dir.Join(local.StateFile).String()); err == nil {
		if status, known := mlflowStatuses[strings.TrimSpace(string(text))]; known {
			return status, nil
		}
	}
	var last int64
	_, _ = fmt.Sscan(fmt.Sprint(s.What["what.steps"]), &last) // 0 for epochs
	for _, c := range s.Curves {
		last = max(last, int64(c.Steps[len(c.Steps)-1]))
	}
	if int64(s.Steps) < last {
		return mlflow.Running, nil
	}
	return mlflow.Finished, nil
}
