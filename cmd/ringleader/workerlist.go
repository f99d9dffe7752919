package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/gateway/api"
)

func workerList() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{Use: "list", Short: "List the workers of a cluster", Example: "  ringleader worker list"}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		info, err := cl.Cluster(ctx)
		if err != nil {
			return err
		}
		const header = "WORKER\tSTATE\tJOB\tHOST\tADDRESS\tDEVICE\tNUMERICS CLASS\tENCRYPTION\tLABELS"
		return printList(out, asJSON, api.DescribeWorkers(info.Workers), header, func(w api.Worker) string {
			return strings.Join([]string{
				w.ID, w.State, w.JobID, w.Host, w.Address, w.Device, w.NumericsClass, w.RingEncryption, string(w.Labels),
			}, "\t")
		})
	})
}

func workerDrain() *cobra.Command {
	return clusterCommand(&cobra.Command{
		Use: "drain ID", Short: "Stop a worker after its current step",
		Long: `
The gang continues without the worker and loses no step. If the gang becomes
smaller than how.workers.min, the job waits for another worker.

The command ends when the worker has left the cluster. If a supervisor starts
the worker again, the worker stays away until the file "drained" in its --dir is
removed. SIGTERM to the worker's process also lets it leave, and is not
remembered.`,
		Example: "  ringleader worker drain w-abcdefghij",
	}, listAttachedWorkers, drainWorker)
}

// drainWorker repeats the request until the worker has left, because a leader may fail before it
// tells the worker.
func drainWorker(ctx context.Context, cl *client.Client, args []string, out io.Writer) error {
	for repeated := false; ; repeated = true {
		err := cl.Drain(ctx, args[0])
		if status.Code(err) == codes.NotFound {
			if repeated {
				_, err = fmt.Fprintf(out, "%s has left\n", args[0])
				return err
			}
			err = fmt.Errorf("%w; %s", err, describeWorkers(ctx, cl))
		}
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// describeWorkers lists the attached workers for an error text.
func describeWorkers(ctx context.Context, cl *client.Client) string {
	ids, err := listAttachedWorkers(ctx, cl)
	if err != nil {
		return err.Error()
	}
	slices.Sort(ids)
	return fmt.Sprintf("attached are %v", ids)
}

func listAttachedWorkers(ctx context.Context, cl *client.Client) (ids []string, err error) {
	info, err := cl.Cluster(ctx)
	for _, w := range info.GetWorkers() {
		if w.Attached {
			ids = append(ids, w.Id)
		}
	}
	return ids, err
}
