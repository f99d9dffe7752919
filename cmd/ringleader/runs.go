package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/runs"
)

// aboutRuns explains the argument RUN.
const aboutRuns = `
RUN is the directory of "ringleader local", the store of a job (a path, file:///PATH
or s3://BUCKET/PREFIX), or the id or key of a job. If this machine cannot read the
store of your job, the coordinators read it for you.`

func newRuns() *cobra.Command {
	return newGroup("runs", "Compare runs", aboutRuns, "  ringleader runs compare run-a run-b", runsCompare())
}

func runsCompare() *cobra.Command {
	var cluster clusterFlags
	var jsonFile string
	var points int
	cmd := &cobra.Command{
		Use: "compare RUN...", Short: "Show the curves, the scores, the cost and the differences of runs side by side",
		Long: aboutRuns + `

Worker hours are the time of all steps, each times its workers. The loss is a mean
over a hundredth of the run.`,
		Example: "  ringleader runs compare run-a run-b\n  ringleader runs compare s3://bucket/run job-abcdefghij --json -",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkPoints(points); err != nil {
				return err
			}
			coordinators := cluster.connect()
			defer coordinators.close()
			var list []*runs.Summary
			for _, arg := range args {
				s, err := summarizeRun(cmd, coordinators, arg)
				if err != nil {
					return err
				}
				list = append(list, s)
			}
			c := runs.Compare(list)
			return writeResult(cmd, jsonFile, c.Reduce(points), c.Print)
		},
	}
	addJSONFlag(cmd, &jsonFile)
	addPointsFlag(cmd, &points, 1000)
	cluster.registerFlags(cmd)
	return cmd
}

func addPointsFlag(cmd *cobra.Command, points *int, preset int) {
	cmd.Flags().IntVar(points, "points", preset, "N: at most this many points of each curve; the lowest and the highest of each part stay")
}

func checkPoints(points int) error {
	if points < 4 {
		return exitcode.With(exitcode.Usage, fmt.Errorf("--points %d: allowed: at least 4", points))
	}
	return nil
}

// summarizeRun reads the run that an argument names.
func summarizeRun(cmd *cobra.Command, coordinators *connection, run string) (*runs.Summary, error) {
	found, err := coordinators.findRun(cmd.Context(), run)
	if err != nil {
		return nil, err
	}
	if newest, err := found.findNewest(); err == nil { // curves need no checkpoint
		found.url = newest
	}
	s, err := runs.Summarize(cmd.Context(), found.opener, found.url)
	if s != nil && errors.Is(err, checkpoints.ErrCorrupt) {
		fmt.Fprintf(cmd.ErrOrStderr(), "ringleader: note: a part of the curves is missing: %v\n", err)
		err = nil
	}
	if err != nil {
		return nil, err
	}
	s.Run = run
	return s, nil
}
