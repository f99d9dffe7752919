package commands

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

const windowsHelp = "LABEL=TIME,...: an item of a page gets a label if an action of that type follows within the time, as in click=30m,buy=7d; buy=7d:order+reorder names other types"

func newExperiment(env cli.Env) *cobra.Command {
	var o recommend.ExperimentOptions
	var jsonFile, htmlFile string
	cmd := &cobra.Command{
		Use:   "experiment SERVED --windows LABEL=TIME,...",
		Short: "Compare the arms of an A/B test, from the log of its servers",
		Long: `
SERVED is the place of "serve --served". For each label and arm, the report has the count
per assigned user and the rate per impression, and their lifts over the control with 95 %
intervals over users. Only actions that were posted to the servers count, and only pages
whose window has closed.

The report covers the newest period of constant shares and policies. It leaves out requests
without a user or with a named arm. The command objects if the arms' users do not match
their shares, if one arm's requests fail more often, if the servers have dropped much of
their log, or if logins or wrong clocks separate actions from their pages.`,
		Example: "  ringleader experiment pages --windows click=30m,buy=7d\n" +
			"  ringleader experiment s3://shop/pages --windows click=30m --until 2025-03-14 --html report.html",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Served = args[0]
			_, stop := cli.ShowStages(cmd)
			report, err := recommend.ReportExperiment(cmd.Context(), env.Opener.Stores, o)
			stop()
			if err != nil {
				return errors.Join(err, cli.WriteFailure(cmd.OutOrStdout(), jsonFile, err))
			}
			if htmlFile != "" {
				err = cli.WriteHTML(htmlFile, report.HTML)
			}
			return errors.Join(err, cli.PrintReport(cmd, jsonFile, report))
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Windows, "windows", "", windowsHelp+" (required)")
	f.StringVar(&o.Experiment, "experiment", "", "NAME: the experiment (default: the newest one of the log)")
	f.StringVar(&o.From, "from", "", "TIME: leave out earlier pages; a date, or a time in UTC")
	f.StringVar(&o.Until, "until", "", "TIME: the last day, or the time in UTC, up to which pages and actions count and windows close (default: the newest row of the log)")
	cli.AddWaiveFlag(cmd, &o.Waivers, objection.UnequalShares, objection.FailedRequests, objection.LostRows, objection.SplitUsers, objection.EarlyActions)
	cli.AddJSONFlag(cmd, &jsonFile)
	f.StringVar(&htmlFile, "html", "", "FILE: write the report as a page to this file")
	return cmd
}
