package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/lab/replay"
)

func benchReplay() *cobra.Command {
	var o replay.Options
	var jsonFile, plotFile string
	cmd := &cobra.Command{
		Use:   "replay JOB...",
		Short: "Replay the last days of a log, and compare the daily loop with training from scratch",
		Long: `
JOB is a job file, and its data set has the log. Each evening the command adds the day
to a data set of its own and trains. The models then rank the catalogue for all users
of the next day who have 5 earlier actions. A target counts as a miss if its item
has no earlier action.

  weekly   the job, from scratch, every seventh day
  daily    a warm start every day, with a fifth of the job's steps in a week
  frozen   the weekly model of the first day

The baseline is the best one of the week before the first day. Young items had their
first action in the last 14 days. Item vectors are made from texts and actions, also if
the data set has others.`,
		Example: "  ringleader bench replay examples/movietweetings.yaml --plot replay.svg\n" +
			"  ringleader bench replay job.yaml --earlier 28 --days 14 --rates 0.1,0.25,1   # chooses a rate",
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Opener, o.Jobs, o.Log = opener, args, cmd.ErrOrStderr()
			report, err := replay.Run(cmd.Context(), o)
			if err != nil {
				return errors.Join(err, cli.WriteFailure(cmd.OutOrStdout(), jsonFile, err))
			}
			if plotFile != "" {
				if err = atomicfile.WriteFile(plotFile, report.SVG(), 0o666); err != nil {
					err = fmt.Errorf("--plot: %w", err)
				}
			}
			return errors.Join(err, cli.PrintReport(cmd, jsonFile, report))
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Days, "days", 28, "N: days to show")
	f.IntVar(&o.Earlier, "earlier", 0, "N: end N days before the end of the log, to choose settings")
	f.IntVar(&o.Seeds, "seeds", 2, "N: trainings of each model")
	f.Float64SliceVar(&o.Rates, "rates", []float64{job.StartRate}, "FRACTION,...: learning rates of daily loops, as fractions of the job's")
	f.StringVar(&plotFile, "plot", "", "FILE: write a plot to this SVG file")
	addSetFlag(cmd, &o.Set)
	cli.AddJSONFlag(cmd, &jsonFile)
	return cmd
}
