package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/lab/inject"
)

// newLab returns the hidden commands that package cluster starts when a run has faults.
func newLab() *cobra.Command {
	cmd := cli.NewGroup("lab", "Run coordinators and workers that can inject faults into themselves", `
The commands have the flags of "ringleader worker" and "ringleader coordinator".
Their parent process writes orders to their standard input.`,
		"  ringleader lab worker --dir worker-0 --hold 20,40", labWorker(), labCoordinator())
	cmd.Hidden = true
	return cmd
}

func labWorker() *cobra.Command {
	var w workerFlags
	var hold []int64
	var machineSize int
	var onePass bool
	cmd := &cobra.Command{
		Use: "worker", Short: "Run one worker that can inject faults into itself", Example: "  ringleader lab worker --dir worker-0 --hold 20,40",
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := w.openConfig(cmd.Context())
			if err != nil {
				return err
			}
			injector := inject.New(hold)
			supervised, ctx := local.Supervise(cmd.Context(), os.Stdin, os.Stdout, injector.Execute)
			defer supervised.Close()
			cfg.Observer, cfg.DrainLimit, cfg.MachineSize = supervised, local.DrainLimit, machineSize
			cfg.OnePass, cfg.Storing = onePass, supervised.Storing
			injector.WrapWorker(ctx, &cfg)
			return w.runWorker(ctx, cfg)
		},
	}
	w.registerFlags(cmd)
	cmd.Flags().Int64SliceVar(&hold, "hold", nil, "steps after which the worker waits for the order to continue")
	cmd.Flags().IntVar(&machineSize, "machine-size", 0, "sum as if this many consecutive ranks shared a machine")
	cmd.Flags().BoolVar(&onePass, "one-pass", false, "sum in one pass within such a machine")
	return cmd
}

func labCoordinator() *cobra.Command {
	c := coordinatorFlags{Config: coordinator.DefaultConfig()}
	cmd := &cobra.Command{
		Use: "coordinator", Short: "Run one coordinator that can inject faults into itself", Example: "  ringleader lab coordinator --data-dir coordinator-0",
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := c.makeConfig()
			if err != nil {
				return err
			}
			injector := inject.New(nil)
			supervised, ctx := local.Supervise(cmd.Context(), os.Stdin, os.Stdout, injector.Execute)
			defer supervised.Close()
			injector.WrapCoordinator(&cfg)
			return runCoordinator(ctx, cfg, c.http)
		},
	}
	c.registerFlags(cmd)
	return cmd
}
