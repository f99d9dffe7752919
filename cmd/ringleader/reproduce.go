package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/lab/reproduce"
	"github.com/ringleader-dev/ringleader/lab/reproduce/paper"
)

func newReproduce() *cobra.Command {
	o := reproduce.Options{Opener: opener}
	var reportFile, jsonFile string
	cmd := &cobra.Command{
		Use:   "reproduce TABLE",
		Short: "Train the variants in a table of the paper, and compare their order with the paper's",
		Long: `
TABLE is ` + strings.Join(paper.Names(), ", ") + `,
or several names, separated by commas. Two more tables train rankers, and --set
changes them:

  ranking  rankers with different inputs for the user: PinnerSage's vector, PinnerFormer's
           embedding, the last actions; the data set needs ranking requests
  visits   rankers with and without the time window mask, on generated visits; needs
           no --data

Each variant ("arm") is a job: the base job with some fields changed. All arms have
equal budgets. The command trains each job like "ringleader local", once for each
seed, and evaluates it on held-out users. Arms with the same job share a run.

The same command continues after an interruption: finished runs in --dir are
used again.`,
		Example: "  ringleader reproduce objectives --data demo-run/data --dir grid\n" +
			"  ringleader reproduce all --data kuairand-data --steps 120 --seeds 5 --dir grid",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return fmt.Errorf("reproduce wants one TABLE: allowed: %s", strings.Join(paper.Names(), ", "))
			}
			if args[0] == reproduce.RankingTable || args[0] == reproduce.VisitsTable {
				return nil
			}
			return paper.Known(args[0])
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Table = args[0]
			switch o.Table {
			case reproduce.RankingTable:
				report, err := reproduce.RunRanking(cmd.Context(), o, cmd.ErrOrStderr())
				if err != nil {
					return err
				}
				return writeTables(cmd, report, report.Print, true, reportFile, jsonFile)
			case reproduce.VisitsTable:
				report, err := reproduce.RunVisits(cmd.Context(), o, cmd.ErrOrStderr())
				if err != nil {
					return err
				}
				return writeTables(cmd, report, report.Print, true, reportFile, jsonFile)
			}
			report, err := reproduce.Run(cmd.Context(), o, cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			return writeTables(cmd, report, report.Markdown, false, reportFile, jsonFile)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Data, "data", "", "URL: data set (required, except for the table visits)")
	f.StringVar(&o.JobFile, "job", "", "FILE: base job (default: the data set's example job, else a small job)")
	addSetFlag(cmd, &o.Set)
	f.StringVar(&o.Dir, "dir", "", "DIR: directory of the runs (required)")
	f.IntVar(&o.Seeds, "seeds", 3, "N: training runs for each arm; the first seed is the base job's")
	f.Int64Var(&o.Steps, "steps", 0, "N: steps of each run (default: the base job's); for the table ranking, of the model that makes the embeddings")
	f.IntVar(&o.Workers, "workers", 1, "N: workers of each run, and threads of each evaluation")
	f.IntVar(&o.Parallel, "parallel", 1, "N: runs at the same time")
	f.IntVar(&o.CoverageUsers, "coverage-users", reproduce.DefaultCoverageUsers, "N: compute coverage over at most this many users; fewer are faster")
	f.StringSliceVar(&o.Arms, "arms", nil, "ARM,...: arms of the table to train (default: all)")
	f.StringSliceVar(&o.Scores, "scores", nil, "NAME=FILE,...: compare with scores of other programs; only for the table ranking")
	f.Float64Var(&o.ValidationDays, "validation-days", 0, "DAYS: judge rankers on the last days before the evaluation, to choose settings; only for the table ranking")
	f.StringVar(&reportFile, "report", "", "FILE: also write the report as Markdown to this file")
	cli.AddJSONFlag(cmd, &jsonFile)
	return cmd
}

// writeTables prints a report, and writes it to the files that are not empty. Text that is not
// Markdown becomes a block of code in the report file.
func writeTables(cmd *cobra.Command, report any, writeText func(io.Writer) error, code bool, reportFile, jsonFile string) (err error) {
	var text bytes.Buffer
	if err := writeText(&text); err != nil {
		return err
	}
	if reportFile != "" {
		markdown := text.Bytes()
		if code {
			markdown = fmt.Appendf(nil, "```\n%s```\n", markdown)
		}
		if err = atomicfile.WriteFile(reportFile, markdown, 0o666); err != nil {
			err = fmt.Errorf("--report: %w", err)
		}
	}
	return errors.Join(err, cli.WriteResult(cmd, jsonFile, report, func(w io.Writer) error {
		_, err := w.Write(text.Bytes())
		return err
	}))
}
