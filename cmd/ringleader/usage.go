package main

import (
	"cmp"
	"context"
	"errors"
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

const byJob = "job"

func newUsage() *cobra.Command {
	var q api.UsageQuery
	var asJSON bool
	cmd := &cobra.Command{
		Use: "usage", Short: "Show device hours by day, person and queue",
		Long: `
A worker counts while it is a member of a job's gang. Days are in UTC. Deleting a job
does not remove its hours. --by job lists the hours of each job that has not been
deleted, over its whole life, and takes no other field or day.`,
		Example: "  ringleader usage\n  ringleader usage --from 2026-03-01 --until 2026-03-31 --by queue",
		PreRunE: func(*cobra.Command, []string) error {
			if slices.Contains(q.By, byJob) {
				if len(q.By) > 1 || q.From+q.Until != "" {
					return exitcode.With(exitcode.Usage, errors.New("--by job sums the whole life of each job; want no other field, --from or --until"))
				}
			} else if err := q.Check(); err != nil {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--%w", err))
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&q.From, "from", "", "DAY: first day, as in 2026-03-01")
	f.StringVar(&q.Until, "until", "", "DAY: last day")
	f.StringSliceVar(&q.By, "by", api.UsageGroups(), "FIELD,...: fields to group by, or job")
	cli.AddJSONSwitch(cmd, &asJSON)
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		if slices.Contains(q.By, byJob) {
			return printUsageByJob(ctx, cl, out, asJSON)
		}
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

// jobUsage is a row of `usage --by job`.
type jobUsage struct {
	Job         string  `json:"job"`
	Key         string  `json:"key,omitempty"`
	Person      string  `json:"person,omitempty"`
	Queue       string  `json:"queue,omitempty"`
	DeviceHours float64 `json:"device_hours"`
}

func printUsageByJob(ctx context.Context, cl *client.Client, out io.Writer, asJSON bool) error {
	jobs, err := cl.List(ctx)
	if err != nil {
		return err
	}
	rows := []jobUsage{}
	for _, j := range api.DescribeJobs(jobs) {
		if j.DeviceHours > 0 {
			rows = append(rows, jobUsage{j.ID, j.Key, j.Owner, j.Queue, j.DeviceHours})
		}
	}
	return cli.PrintList(out, asJSON, rows, "JOB\tKEY\tPERSON\tQUEUE\tHOURS", func(u jobUsage) string {
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%.4f", u.Job, cmp.Or(u.Key, "-"), cmp.Or(u.Person, "-"), cmp.Or(u.Queue, "-"), u.DeviceHours)
	})
}
