package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

func newUsage() *cobra.Command {
	var q api.UsageQuery
	var asJSON bool
	cmd := &cobra.Command{
		Use: "usage", Short: "Show device hours by day, person and queue",
		Long: `
A worker counts while it is a member of a job's gang. Days are in UTC. Deleting a job
does not remove its hours.`,
		Example: "  ringleader usage\n  ringleader usage --from 2026-03-01 --until 2026-03-31 --by queue",
		PreRunE: func(*cobra.Command, []string) error {
			if err := q.Check(); err != nil {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--%w", err))
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&q.From, "from", "", "DAY: first day, as in 2026-03-01")
	f.StringVar(&q.Until, "until", "", "DAY: last day")
	f.StringSliceVar(&q.By, "by", api.UsageGroups(), "FIELD,...: fields to group by")
	cli.AddJSONSwitch(cmd, &asJSON)
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		rows, err := cl.Usage(ctx, q.From, q.Until)
		if err != nil {
			return err
		}
		// joinCells leaves out the cells of the groups that are summed.
		joinCells := func(cells ...string) string {
			for i, group := range slices.Backward(api.UsageGroups()) {
				if !slices.Contains(q.By, group) {
					cells = slices.Delete(cells, i, i+1)
				}
			}
			return strings.Join(cells, "\t")
		}
		header := joinCells("DAY", "PERSON", "QUEUE", "DEVICE", "HOURS")
		return cli.PrintList(out, asJSON, api.SumUsage(rows, q.By...), header, func(u api.Usage) string {
			return joinCells(cmp.Or(u.Day, "earlier"), cmp.Or(u.Person, "-"), cmp.Or(u.Queue, "-"), u.Device, fmt.Sprintf("%.4f", u.DeviceHours))
		})
	})
}
