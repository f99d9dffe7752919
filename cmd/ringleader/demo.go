package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/lab/demo"
)

func newDemo() *cobra.Command {
	o := demo.Options{Program: os.Args[0]}
	var jsonFile string
	var program bool
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Train a small model while processes are killed, and compare the result bit by bit",
		Long: `
The data is a year of groceries that 2,456 households bought. The demo

  1. trains PinnerFormer with 3 coordinators and 3 workers on this machine,
  2. meanwhile kills a worker and the leading coordinator, and adds a worker,
  3. evaluates the model beside baselines,
  4. trains the same job on one worker without faults.

It prints a summary, and writes the whole evaluation to report.txt in --dir. The exit
code is 1 if the two results are not identical, or if the model is not better than
popularity.

With --program, the demo trains a character transformer in PyTorch instead: on two
workers, one of which is killed, and on one worker.`,
		Example: "  ringleader demo\n  ringleader demo --dir /tmp/demo --seed 3 --json demo.json\n" +
			"  ringleader demo --program --set how.python=.venv/bin/python",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := client.CheckRingTransport(o.RingTransport); err != nil {
				return exitcode.With(exitcode.Usage, err)
			}
			o.Out, o.Log = cmd.OutOrStdout(), cmd.ErrOrStderr()
			if jsonFile == "-" {
				o.Out = cmd.ErrOrStderr()
			}
			o.Display = func() *progress.Display { return cli.NewDisplay(o.Log) }
			if program {
				report, err := demo.RunProgram(cmd.Context(), opener, o)
				return cli.WriteOutcome(cmd.OutOrStdout(), jsonFile, report, &report.Error, err)
			}
			report, err := demo.Run(cmd.Context(), opener, o)
			return cli.WriteOutcome(cmd.OutOrStdout(), jsonFile, report, &report.Error, err)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Dir, "dir", "demo-run", "DIR: directory of the demo; an earlier demo there is deleted")
	f.Uint64Var(&o.Seed, "seed", 1, "N: seed of the job")
	f.BoolVar(&program, "program", false, "train a PyTorch program instead")
	f.StringVar(&o.RingTransport, "ring-transport", client.RingAuto, ringTransportUsage)
	addSetFlag(cmd, &o.Set)
	cli.AddJSONFlag(cmd, &jsonFile)
	return cmd
}
