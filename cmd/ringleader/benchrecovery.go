package main

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/lab/recovery"
)

func benchRecovery() *cobra.Command {
	var o recovery.Options
	var jsonFile string
	cmd := &cobra.Command{
		Use:   "recovery",
		Short: "Time how long a fault interrupts a running job",
		Long: `
The command starts coordinators and workers on this machine, and trains a model of 4
million parameters on generated data. Each trial injects a fault at a random moment:

  kill        SIGKILL of a worker; another worker starts before the next trial
  hang        SIGSTOP of a worker, until the others have continued
  partition   a worker without network, until the others have continued
  leader      SIGKILL of the leading coordinator; it restarts before the next trial
  join        one more worker starts
  drain       a worker is told to leave, as by SIGTERM
  shrink      the gang gives up half of its workers, as for a job of higher priority

The report has the duration of each trial and of its parts.`,
		Example: "  ringleader bench recovery --fault kill --trials 20 --json kill.json\n  ringleader bench recovery --fault all --trials 5",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.Check(); err != nil {
				return exitcode.With(exitcode.Usage, err)
			}
			show := cli.NewDisplay(cmd.ErrOrStderr())
			reports, err := recovery.Measure(cmd.Context(), opener, o, show)
			show.Done()
			if err != nil {
				return err
			}
			var result any = reports
			if o.Fault != "all" {
				result = reports[0]
			}
			return cli.WriteResult(cmd, jsonFile, result, func(w io.Writer) error { return recovery.Print(w, reports) })
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Fault, "fault", "kill", "FAULT: "+strings.Join(recovery.Faults, ", ")+", or all")
	f.IntVar(&o.Trials, "trials", 5, "N: number of trials")
	f.IntVar(&o.Workers, "workers", 2, "N: workers before the fault")
	f.IntVar(&o.Coordinators, "coordinators", 3, "N: coordinators: 1, 3 or 5")
	f.Uint64Var(&o.Seed, "seed", 1, "N: seed that chooses moments and workers")
	addSetFlag(cmd, &o.Set)
	cli.AddJSONFlag(cmd, &jsonFile)
	return cmd
}
