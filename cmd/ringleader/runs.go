package main

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

func newRuns() *cobra.Command {
	return cli.NewGroup("runs", "Compare runs, and explain a loss spike", cli.AboutRuns,
		"  ringleader runs compare run-a run-b\n  ringleader runs explain run --allow-programs", runsCompare(), runsExplain())
}

func runsCompare() *cobra.Command {
	var cluster clusterFlags
	var jsonFile, htmlFile, sweep, owner string
	var points int
	cmd := &cobra.Command{
		Use: "compare RUN...", Short: "Show runs side by side, or rank the jobs of a sweep",
		Long: `
The columns show the scores, the cost, the settings that differ, and the loss. Worker
hours add up each step's duration multiplied by its number of workers. The loss is a
mean over a hundredth of the run. The JSON also has the curves, and --html draws them.

With --sweep, each job is a row. Jobs are ranked by the best value of their metric, or
by their final loss if they have none.`,
		Example: "  ringleader runs compare run-a run-b\n  ringleader runs compare s3://bucket/run job-abcdefghij --json\n" +
			"  ringleader runs compare run-a run-b --html runs.html\n  ringleader runs compare --sweep tune",
		Args: func(_ *cobra.Command, args []string) error {
			if (len(args) == 0) == (sweep == "") || owner != "" && sweep == "" {
				return errors.New("want either runs, or --sweep and perhaps --owner")
			}
			if htmlFile != "" && sweep != "" {
				return errors.New("--html draws named runs; to see the curves of a --sweep, open it in `ringleader dashboard`")
			}
			if htmlFile != "" && len(args) > gateway.MaxDrawnRuns {
				return fmt.Errorf("--html: %d runs; allowed: at most %d, each with its own colour", len(args), gateway.MaxDrawnRuns)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkPoints(points); err != nil {
				return err
			}
			coordinators := cluster.connect()
			defer coordinators.close()
			if sweep != "" {
				jobs, err := coordinators.getSweep(cmd.Context(), sweep, owner)
				if err != nil {
					return err
				}
				return cli.WriteResult(cmd, jsonFile, gateway.RankJobs(api.DescribeJobs(jobs)), func(w io.Writer) error { return printSweep(w, jobs) })
			}
			var list []*runs.Summary
			for _, arg := range args {
				s, err := summarizeRun(cmd, coordinators, arg)
				if err != nil {
					return err
				}
				list = append(list, s)
			}
			c := runs.Compare(list)
			reduced, rows := c.Reduce(points), c.Rows()
			err := cli.WriteResult(cmd, jsonFile, reduced, func(w io.Writer) error { return cli.PrintFolded(w, rows, cli.TerminalWidth(w)) })
			if htmlFile != "" {
				err = errors.Join(err, writeRunsPage(htmlFile, reduced.Runs, rows))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&sweep, "sweep", "", "KEY: rank the jobs of the sweep with this key, instead of RUNs")
	cmd.Flags().StringVar(&owner, "owner", "", "NAME: owner of the sweep, if several people have its key")
	cmd.Flags().StringVar(&htmlFile, "html", "", "FILE: write a page with the curves of all runs in one picture")
	cli.AddJSONFlag(cmd, &jsonFile)
	addPointsFlag(cmd, &points, 1000)
	cluster.registerFlags(cmd)
	return cmd
}

// writeRunsPage writes the page of --html. The first of the rows names the runs.
func writeRunsPage(file string, list []*runs.Summary, rows [][]string) error {
	var drawn []gateway.DrawnRun
	for _, s := range list {
		drawn = append(drawn, gateway.DrawnRun{Label: printable.HideCredentials(s.Run), Curves: describeCurves(s.Curves)})
	}
	return cli.WriteHTML(file, func(w io.Writer) error { return gateway.WriteRunsPage(w, drawn, rows[1:]) })
}

func addPointsFlag(cmd *cobra.Command, points *int, preset int) {
	cmd.Flags().IntVar(points, "points", preset, "N: at most this many points of each curve; each interval's minimum and maximum are kept")
}

func checkPoints(points int) error {
	if points < 4 {
		return exitcode.With(exitcode.Usage, fmt.Errorf("--points %d: allowed: at least 4", points))
	}
	return nil
}

// summarizeRun reads the run that an argument names. Of a job it shows the settings that job show
// does, and needs only the curves.
func summarizeRun(cmd *cobra.Command, coordinators *connection, run string) (*runs.Summary, error) {
	ctx := cmd.Context()
	found, err := coordinators.findExistingRun(ctx, run)
	var s *runs.Summary
	if err == nil {
		if newest, err := found.findNewest(); err == nil { // curves need no checkpoint
			found.url = newest
		}
		s, err = runs.SummarizeRun(ctx, found.opener.Stores, found.url, int(found.job.GetRun()))
	} else if found.job != nil {
		if curves, refused := coordinators.dialed.OpenCurves(ctx, found.job.Id); refused == nil {
			s, err = runs.SummarizeCurves(ctx, curves, api.DescribeJob(found.job))
		}
	}
	if s != nil && err != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "ringleader: note: a part of the curves is missing: %v\n", err)
		err = nil
	}
	if err != nil {
		return nil, err
	}
	if found.job == nil || api.DescribeJob(found.job).HasFailedEvaluation() {
		noteUnevaluated(cmd.ErrOrStderr(), run, s.Curves)
	}
	if s.Run = run; found.job != nil {
		s.ShowAs(found.job.Spec)
	}
	return s, nil
}
