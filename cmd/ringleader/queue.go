package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func newQueue() *cobra.Command {
	return cli.NewGroup("queue", "Divide the workers of a cluster among teams", `
A job names its queue in how.queue. Other jobs are in the default queue, which has
weight 1, no guarantee and no limit.`,
		"  ringleader queue set ads --guarantee cuda=8 --limit cuda=32 --weight 2\n  ringleader queue list",
		queueSet(), queueList(), queueDelete())
}

func queueSet() *cobra.Command {
	var guarantee, limit map[string]int
	var weight int
	var share bool
	cmd := &cobra.Command{
		Use: "set NAME", Short: "Create or change a queue",
		Long: `
Settings that you omit keep their values. To remove a guarantee or limit, set it to 0.
The command reports each change on standard error.

A lower limit does not shrink running jobs.`,
		Example: "  ringleader queue set ads --guarantee cuda=8 --limit cuda=32 --weight 2\n  ringleader queue set ads --share",
	}
	f := cmd.Flags()
	f.StringToIntVar(&guarantee, "guarantee", nil, "DEVICE=N,...: workers with cpu or cuda that the queue gets back from others when its jobs need them")
	f.StringToIntVar(&limit, "limit", nil, "DEVICE=N,...: maximum number of workers of the queue")
	f.IntVar(&weight, "weight", 1, "N: relative share of the workers beyond the guarantees")
	f.BoolVar(&share, "share", false, "let the holders of the queue's tokens read and fork all its jobs; --share=false ends that")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if weight < 1 || weight > 1000 {
			return exitcode.With(exitcode.Usage, fmt.Errorf("--weight %d: allowed: 1 to 1000", weight))
		}
		return errors.Join(checkQuotas("guarantee", guarantee), checkQuotas("limit", limit))
	}
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, args []string, _ io.Writer) error {
		before, err := findQueue(ctx, cl, args[0])
		if err != nil {
			return err
		}
		q := newQueueSettings(args[0])
		if before != nil {
			q = proto.CloneOf(before)
		}
		for device, n := range guarantee {
			quotaOf(q, device).Guarantee = int32(n)
		}
		for device, n := range limit {
			quotaOf(q, device).Limit = int32(n)
		}
		if f.Changed("weight") {
			q.Weight = int32(weight)
		}
		if f.Changed("share") {
			q.Share = share
		}
		if err := cl.SetQueue(ctx, q); err != nil {
			return err
		}
		printNotes(cmd.ErrOrStderr(), describeQueueChange(before, q))
		return nil
	})
}

func checkQuotas(flag string, workers map[string]int) error {
	for device, n := range workers {
		if n < 0 || n > math.MaxInt32 {
			return exitcode.With(exitcode.Usage, fmt.Errorf("--%s %s=%d: allowed: 0 to %d workers", flag, device, n, math.MaxInt32))
		}
	}
	return nil
}

// findQueue returns the queue with this name, or nil.
func findQueue(ctx context.Context, cl *client.Client, name string) (*rpcpb.Queue, error) {
	queues, err := cl.ListQueues(ctx)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(queues, func(q *rpcpb.Queue) bool { return q.Name == name }); i >= 0 && name != "" {
		return queues[i], nil
	}
	return nil, nil
}

// newQueueSettings returns a queue with the default settings.
func newQueueSettings(name string) *rpcpb.Queue { return &rpcpb.Queue{Name: name, Weight: 1} }

func quotaOf(q *rpcpb.Queue, device string) *rpcpb.Quota {
	if i := slices.IndexFunc(q.Quotas, func(x *rpcpb.Quota) bool { return x.Device == device }); i >= 0 {
		return q.Quotas[i]
	}
	q.Quotas = append(q.Quotas, &rpcpb.Quota{Device: device})
	return q.Quotas[len(q.Quotas)-1]
}

func queueList() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{Use: "list", Short: "List the queues, with their workers and jobs", Example: "  ringleader queue list"}
	cli.AddJSONSwitch(cmd, &asJSON)
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		queues, err := cl.ListQueues(ctx)
		if err != nil {
			return err
		}
		return cli.PrintList(out, asJSON, api.DescribeQueues(queues), "QUEUE\tWEIGHT\tRUNNING\tWAITING\tWORKERS", func(q api.Queue) string {
			notes := q.DescribeDevices()
			if q.Share {
				notes = append(notes, "shares its jobs")
			}
			return fmt.Sprintf("%s\t%d\t%d\t%d\t%s", cmp.Or(q.Name, "(default)"), q.Weight, q.Running, q.Waiting, strings.Join(notes, "; "))
		})
	})
}

func queueDelete() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use: "delete NAME", Short: "Delete a queue whose jobs have all ended, with its secrets",
		Example: "  ringleader queue delete ads --dry-run\n  ringleader queue delete ads",
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "list the secrets that would be deleted, and change nothing")
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, args []string, out io.Writer) error {
		secrets, err := cl.ListQueueSecrets(ctx, args[0])
		deleted := "would delete"
		if err == nil && dryRun {
			err = cl.CheckQueueDeletion(ctx, args[0])
		} else if err == nil {
			deleted, err = "deleted", cl.DeleteQueue(ctx, args[0])
		}
		if err == nil && len(secrets) > 0 {
			fmt.Fprintf(out, "%s the secrets of queue %s: %s\n", deleted, args[0], strings.Join(secrets, ", "))
		} else if err == nil && dryRun {
			fmt.Fprintf(out, "queue %s has no secrets\n", args[0])
		}
		return err
	})
}
