package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/loopback"
)

// workerOrHostCommand completes a command that takes the id of a worker, or --host.
func workerOrHostCommand(
	cmd *cobra.Command, ids listFunc,
	forWorker func(context.Context, *client.Client, []string, io.Writer) error,
	forHost func(context.Context, *client.Client, string, io.Writer) error,
) *cobra.Command {
	var host string
	cmd.Flags().StringVar(&host, "host", "", `NAME: all workers of this machine, as in the column HOST of "worker list"`)
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case host == "":
			return cobra.ExactArgs(1)(cmd, args)
		case len(args) > 0:
			return errors.New("want the ID of a worker or --host, not both")
		}
		return nil
	}
	return clusterCommand(cmd, ids, func(ctx context.Context, cl *client.Client, args []string, out io.Writer) error {
		if host == "" {
			return forWorker(ctx, cl, args, out)
		}
		return forHost(ctx, cl, host, out)
	})
}

// listHostWorkers returns the workers of a machine, which is given by its name or its address. It
// fails with codes.NotFound if there are none.
func listHostWorkers(ctx context.Context, cl *client.Client, host string) (found []api.Worker, err error) {
	info, err := cl.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	hosts := map[string]bool{}
	for _, w := range api.DescribeAllWorkers(info) {
		hosts[w.Host] = true
		if address, _, _ := net.SplitHostPort(w.Address); w.Host == host || address == host {
			found = append(found, w)
		}
	}
	if len(found) == 0 {
		return nil, hostError{status.Newf(codes.NotFound, "--host %.300q: no worker runs there; the hosts are %.1000s",
			host, fmt.Sprint(slices.Sorted(maps.Keys(hosts))))}
	}
	return found, nil
}

// hostError has a gRPC code, which decides the exit code, and a text without gRPC's prefix.
type hostError struct{ status *status.Status }

func (e hostError) Error() string              { return e.status.Message() }
func (e hostError) GRPCStatus() *status.Status { return e.status }

// checkOneMachine refuses a host name that several machines may share, as those from one image do.
func checkOneMachine(host string, workers []api.Worker) error {
	addresses := map[string]bool{}
	for _, w := range workers {
		if address, _, _ := net.SplitHostPort(w.Address); w.State != "away" && !loopback.IsHost(w.Address) {
			addresses[address] = true
		}
	}
	if len(addresses) <= 1 {
		return nil
	}
	return hostError{status.Newf(codes.FailedPrecondition, "--host %q may be several machines; want one address at a time: %s",
		host, strings.Join(slices.Sorted(maps.Keys(addresses)), ", "))}
}

// drainHost tells all workers of a machine to leave before it waits for any, so that no job moves
// from one of them to the next.
func drainHost(ctx context.Context, cl *client.Client, host string, out io.Writer) error {
	told := map[string]bool{}
	lastAttached := time.Now()
	for {
		workers, err := listHostWorkers(ctx, cl, host)
		if err != nil && (len(told) == 0 || status.Code(err) != codes.NotFound) {
			return err
		}
		if err := checkOneMachine(host, workers); err != nil {
			return err
		}
		for _, w := range workers {
			if w.State == "away" {
				continue
			}
			err := cl.Drain(ctx, w.ID)
			if err == nil {
				told[w.ID] = true
			} else if status.Code(err) != codes.NotFound {
				return err
			}
			lastAttached = time.Now()
		}
		// A worker that is away without a reason may be looking for a new leader.
		mayWork := slices.ContainsFunc(workers, func(w api.Worker) bool { return !w.Left && !w.Drained })
		if !mayWork || time.Since(lastAttached) > restartLimit {
			reportDrainedHost(out, workers, told)
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(200 * time.Millisecond):
		}
	}
}

func reportDrainedHost(out io.Writer, workers []api.Worker, told map[string]bool) {
	for _, id := range slices.Sorted(maps.Keys(told)) {
		fmt.Fprintf(out, "%s has left\n", id)
	}
	for _, w := range workers {
		switch {
		case told[w.ID]:
		case w.Drained:
			fmt.Fprintf(out, "%s is already drained\n", w.ID)
		default:
			fmt.Fprintf(stderr, "ringleader: warning: %s is away; unless it was drained earlier, it will work when it returns\n", w.ID)
		}
	}
}

// undrainHost undrains the workers of a machine, including those that are just being started.
func undrainHost(ctx context.Context, cl *client.Client, host string, out io.Writer) error {
	if net.ParseIP(host) != nil {
		fmt.Fprintln(stderr, "ringleader: warning: a drained worker has no address, so this may miss some; want the host's name, or their ids")
	}
	lastUndrained := time.Now()
	for {
		workers, err := listHostWorkers(ctx, cl, host)
		patience := restartLimit
		if slices.ContainsFunc(workers, func(w api.Worker) bool { return w.Drained && w.Left }) {
			patience = attachLimit // a script that waits for the state "drained" gets here early
		}
		isLate := time.Since(lastUndrained) > patience
		if err != nil && (isLate || status.Code(err) != codes.NotFound) {
			return err
		}
		drained := slices.DeleteFunc(slices.Clone(workers), func(w api.Worker) bool { return !w.AwaitsUndrain() })
		var failures []error // a broken GPU must not keep the other workers out
		for _, w := range drained {
			failures = append(failures, undrainWorker(ctx, cl, []string{w.ID}, io.Discard))
			lastUndrained = time.Now()
		}
		if err := errors.Join(failures...); err != nil {
			return err
		}
		allWork := len(workers) > 0 && !slices.ContainsFunc(workers, isOutOfService)
		if allWork || isLate && len(drained) == 0 {
			return reportUndrainedHost(out, host, workers)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(200 * time.Millisecond):
		}
	}
}

func isOutOfService(w api.Worker) bool { return w.State == "away" || w.State == "draining" }

// reportUndrainedHost fails if a worker will stay out of the cluster. One that is only away works
// again when it returns.
func reportUndrainedHost(out io.Writer, host string, workers []api.Worker) error {
	attached := 0
	var drained []string
	for _, w := range workers {
		switch {
		case !isOutOfService(w):
			attached++
			fmt.Fprintf(out, "%s is attached\n", w.ID)
		case w.Drained || w.State == "draining":
			drained = append(drained, w.ID)
		default:
			fmt.Fprintf(stderr, "ringleader: warning: %s is %s; start it again, and repeat the command\n", w.ID, w.State)
		}
	}
	if len(drained) > 0 {
		return hostError{status.Newf(codes.NotFound, "--host %q: still drained: %.1000s; start each again, and repeat the command",
			host, strings.Join(drained, ", "))}
	}
	if attached == 0 {
		return hostError{status.Newf(codes.NotFound, "--host %q: no drained worker waits there", host)}
	}
	return nil
}
