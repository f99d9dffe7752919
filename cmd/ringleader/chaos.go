package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/checkpoints/s3/minio"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/lab/chaos"
)

func newChaos() *cobra.Command {
	var o chaos.Options
	var jsonFile string
	var plan bool
	cmd := &cobra.Command{
		Use:   "chaos",
		Short: "Inject random faults into training runs, and compare the results bit by bit",
		Long: fmt.Sprintf(`
The command trains a small job on one worker without faults. Then it trains the
same job on clusters of %d coordinators and several workers, each with up to %d
faults of "ringleader local --fault". Each of these runs must

  - end with the same weights,
  - have trained exactly the users that the job asks for,
  - have undamaged checkpoints,
  - leave no process, port, file or goroutine behind.

The directory of a wrong run stays, and the command prints how to repeat the run.

Some clusters store their checkpoints on a MinIO server, behind a proxy that
injects further faults:

%s`, chaos.Coordinators, chaos.FaultsPerRound, chaos.ServerHelp()),
		Example: "  ringleader chaos --faults 20 --seed 1\n  ringleader chaos --seed 7 --round 3\n" +
			"  RINGLEADER_MINIO=$(scripts/minio.sh) ringleader chaos --store s3",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.Check(plan); err != nil {
				return exitcode.With(exitcode.Usage, err)
			}
			if plan {
				return o.EachRound(func(round int, s chaos.Schedule) error {
					_, err := fmt.Fprintf(cmd.OutOrStdout(), "round %d: %s\n", round, s.Flags())
					return err
				})
			}
			report, err := chaos.Run(cmd.Context(), opener, o, cmd.ErrOrStderr())
			err = cli.WriteOutcome(cmd.OutOrStdout(), jsonFile, report, &report.Error, err)
			if jsonFile != "-" {
				err = errors.Join(err, report.Print(cmd.OutOrStdout()))
			}
			return err
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Faults, "faults", 20, "N: faults in all rounds together")
	f.Uint64Var(&o.Seed, "seed", 1, "N: seed of the faults")
	f.IntVar(&o.Round, "round", -1, "N: run only this round of the seed, with all of its faults")
	f.StringVar(&o.Store, "store", "", "KIND: store for checkpoints: directory, s3, or both in turn (default: both, or directory without --minio)")
	f.StringVar(&o.Minio, "minio", os.Getenv(minio.Variable), "FILE: MinIO executable to start for s3 (default: $"+minio.Variable+")")
	f.StringVar(&o.Python, "python", "", "FILE: a Python with NumPy; every third cluster then trains a program with its own optimizer")
	f.StringVar(&o.Torch, "torch", "", "FILE: a Python with PyTorch; every third cluster then trains a program with a table and a joint loss")
	f.StringVar(&o.RingTransport, "ring-transport", client.RingAuto, ringTransportUsage)
	f.BoolVar(&plan, "plan", false, "print the clusters and faults as flags of \"ringleader local\", and run nothing")
	f.StringVar(&o.Dir, "dir", "", "DIR: new or empty directory for the runs (default: a temporary one); only wrong runs stay")
	cli.AddJSONFlag(cmd, &jsonFile)
	f.Lookup("round").DefValue = "" // -1 stands for all rounds
	return cmd
}
