package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/coordinator/client"
)

func workerList() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{Use: "list", Short: "List the workers of a cluster", Example: "  ringleader worker list"}
	cli.AddJSONSwitch(cmd, &asJSON)
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, _ []string, out io.Writer) error {
		info, err := cl.Cluster(ctx)
		if err != nil {
			return err
		}
		workers := api.DescribeAllWorkers(info)
		header := "WORKER\tSTATE\tJOB\tHOST\tADDRESS\tDEVICE\tNUMERICS CLASS\tENCRYPTION\tLABELS\tVERSION\tPROGRAMS"
		// Scripts read the last column, so the default transport adds none.
		usesGRPC := slices.ContainsFunc(workers, func(w api.Worker) bool { return w.RingTransport == "grpc" })
		if usesGRPC {
			header += "\tTRANSPORT"
		}
		return cli.PrintList(out, asJSON, workers, header, func(w api.Worker) string {
			cells := []string{
				w.ID, w.ShownState(), w.JobID, w.Host, w.Address, w.Device, w.NumericsClass, w.RingEncryption, string(w.Labels),
				cmp.Or(w.Version, "unknown"), cmp.Or(w.Programs, "unknown"),
			}
			if usesGRPC {
				cells = append(cells, w.RingTransport)
			}
			return strings.Join(cells, "\t")
		}, "NUMERICS CLASS", "TRANSPORT", "ENCRYPTION", "PROGRAMS", "LABELS", "VERSION", "ADDRESS", "HOST")
	})
}

func workerDrain() *cobra.Command {
	return workerOrHostCommand(&cobra.Command{
		Use: "drain [ID]", Short: "Stop a worker, or all of a machine, after the current step",
		Long: `
The gang continues without the worker and loses no step. If the gang becomes
smaller than how.workers.min, the job waits for another worker.

The command ends when the worker has left the cluster. If a supervisor starts the worker
again, it stays drained until "ringleader worker undrain". SIGTERM also stops a worker
gracefully, but lets it rejoin after a restart.`,
		Example: "  ringleader worker drain w-abcdefghij\n  ringleader worker drain --host gpu7",
	}, listAttachedWorkers, drainWorker, drainHost)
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

func workerUndrain() *cobra.Command {
	return workerOrHostCommand(&cobra.Command{
		Use: "undrain [ID]", Short: "Let a drained worker, or all of a machine, work again",
		Long: `
The worker must have been started again after its drain. The command ends when the
worker has joined the cluster. With --host, it waits up to a minute for their start.

Removing the file "drained" in the worker's --dir does the same.`,
		Example: "  ringleader worker undrain w-abcdefghij\n  ringleader worker undrain --host gpu7",
	}, listDrainedWorkers, undrainWorker, undrainHost)
}

// How long worker undrain waits for a worker.
const (
	restartLimit = 5 * time.Second // until a supervisor has started it, or a new leader hears it
	attachLimit  = time.Minute     // until it has opened its device
)

// undrainWorker repeats the request until the worker is attached, because a leader may fail before
// it tells the worker.
func undrainWorker(ctx context.Context, cl *client.Client, args []string, out io.Writer) error {
	began, accepted := time.Now(), false
	for {
		attached, err := cl.Undrain(ctx, args[0])
		accepted = accepted || err == nil
		switch waited := time.Since(began); {
		case attached:
			_, err = fmt.Fprintf(out, "%s is attached\n", args[0])
			return err
		case err != nil && (status.Code(err) != codes.NotFound || !accepted && waited > restartLimit):
			return err
		case waited > attachLimit:
			return fmt.Errorf("undrain worker %s: it has not attached after %v; read its log", args[0], attachLimit)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(200 * time.Millisecond):
		}
	}
}

func listDrainedWorkers(ctx context.Context, cl *client.Client) (ids []string, err error) {
	info, err := cl.Cluster(ctx)
	for _, w := range info.GetDrainedWorkers() {
		ids = append(ids, w.Id)
	}
	return ids, err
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
