package main

import (
	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/lab/bench"
)

func benchSchedule() *cobra.Command {
	o := bench.ScheduleOptions{Coordinator: []string{"/proc/self/exe", "bench", "schedule", "coordinator"}}
	cmd := &cobra.Command{
		Use:   "schedule",
		Short: "Time how long jobs wait for their gangs in a large cluster",
		Long: `
The command starts a coordinator, with its log on the disk of --dir, and connects
simulated workers to it. Then it submits jobs at a constant rate. Each job waits from
the moment when its submission is due until all its workers have their shards.

Coordinator and workers share the processors of this machine. The workers send a
heartbeat every 10 s.`,
		Example: "  ringleader bench schedule --workers 10000 --json schedule.json",
	}
	f := cmd.Flags()
	f.IntVar(&o.Workers, "workers", 10_000, "N: simulated workers")
	f.IntVar(&o.Gangs, "gangs", 1000, "N: jobs to submit")
	f.IntVar(&o.Size, "size", 8, "N: workers of each gang")
	f.IntVar(&o.Rate, "rate", 2000, "N: submissions a second, and so the most gangs that can be placed")
	f.StringVar(&o.Dir, "dir", "", "DIR: folder for the log, which is removed at the end (default: the system's folder for temporary files)")
	cmd.AddCommand(&cobra.Command{
		Use: "coordinator", Short: "Run the measured coordinator", Example: "  ringleader bench schedule", Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return bench.RunCoordinator(cmd.InOrStdin(), cmd.OutOrStdout())
		},
	})
	return cli.ReportCommand(cmd, &o, bench.MeasureSchedule)
}
