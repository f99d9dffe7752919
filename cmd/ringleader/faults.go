package main

import (
	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/lab/chaos"
)

// faultsTopic is what "ringleader help faults" prints. It is no command.
func faultsTopic() *cobra.Command {
	return &cobra.Command{
		Use: "faults", Short: "Faults that local and demo inject",
		Long:    "Each --fault is one of these:\n\n" + chaos.Help(),
		Example: "  ringleader local job.yaml --dir run --workers 3 --fault kill:worker:1@20",
	}
}
