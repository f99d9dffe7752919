package main

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

func workerWanted() *cobra.Command {
	var cluster clusterFlags
	var query api.DemandQuery
	var asJSON bool
	cmd := &cobra.Command{
		Use: "wanted", Short: "Print how many workers of one kind the jobs could use",
		Long: `
The flags describe the workers that you could start. The number includes those
that are busy already, so subtract your running and pending workers from it.

A pool should pass --max. A job then asks for no workers if all pools together are
too small for it, and only now and then if this pool's workers refuse it.

Without a leader, the command fails and prints no number.`,
		Example: "  ringleader worker wanted --device cuda --label gpu=h100",
		RunE: func(cmd *cobra.Command, _ []string) error {
			kind, err := query.Request()
			if err != nil {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--%w", err))
			}
			return cluster.withClient(func(cl *client.Client) error {
				wanted, err := cl.CountWanted(cmd.Context(), kind)
				if err != nil {
					return exitcode.WithStatus(err)
				}
				if asJSON {
					return json.NewEncoder(cmd.OutOrStdout()).Encode(api.Demand{Wanted: wanted})
				}
				_, err = fmt.Fprintln(cmd.OutOrStdout(), wanted)
				return err
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&query.Device, "device", "cpu", "NAME: device of the workers, cpu or cuda")
	f.StringArrayVar(&query.Labels, "label", nil, "NAME=VALUE: label of the workers (repeatable)")
	f.StringVar(&query.Class, "class", "", "NAME: numerics class of the workers (default: whichever a job needs)")
	f.BoolVar(&query.NoPrograms, "no-programs", false, "the workers run without --allow-programs")
	f.StringVar(&query.Max, "max", "", "N: the most workers that your pool runs (default: no limit)")
	cli.AddJSONSwitch(cmd, &asJSON)
	cluster.registerFlags(cmd)
	return cmd
}
