package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// pruneFlags are the flags of checkpoint prune.
type pruneFlags struct {
	cluster                     clusterFlags
	keepRuns                    int
	yes, withoutCluster, asJSON bool
}

func checkpointPrune() *cobra.Command {
	var f pruneFlags
	cmd := &cobra.Command{
		Use: "prune STORE", Short: "Delete the checkpoints of a store's older runs",
		Long: `
The newest runs that have succeeded stay, and so do all later and unfinished ones. A run
counts only if its final checkpoint verifies. The command lists the checkpoints of the
other runs, and deletes them only with --yes. If it is interrupted, run it again.

It spares kept runs, checkpoints that a link in the store names, that a remaining run
shares or whose run is unknown, and all constants, stored code, curves, logs and outputs.
If a cluster's job has claimed the store, the command also asks the cluster what its jobs
need. That takes the token of the store's owner or of an administrator.`,
		Example: "  ringleader checkpoint prune s3://bucket/nightly --keep-runs 7\n" +
			"  ringleader checkpoint prune s3://bucket/nightly --keep-runs 7 --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.pruneStore(cmd.Context(), args[0], cmd.OutOrStdout())
		},
	}
	cmd.Flags().IntVar(&f.keepRuns, "keep-runs", 0, "N: number of successful runs to keep, at least 1 (required)")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "delete the checkpoints, instead of only listing them")
	cmd.Flags().BoolVar(&f.withoutCluster, "without-cluster", false, "go on if the cluster does not answer, or does not know the store's job")
	f.cluster.registerFlags(cmd)
	return cli.AddJSONSwitch(cmd, &f.asJSON)
}

func (f *pruneFlags) pruneStore(ctx context.Context, name string, out io.Writer) error {
	if f.keepRuns < 1 {
		return exitcode.With(exitcode.Usage, fmt.Errorf("--keep-runs %d: expected 1 or more, so that the store keeps its model", f.keepRuns))
	}
	store, dir, err := opener.Stores.OpenRun(ctx, name)
	if err != nil {
		return err
	}
	defer store.Close()
	if dir != "" {
		return exitcode.With(exitcode.Usage, fmt.Errorf("STORE %s is a checkpoint; expected its store, %s", name, store.URL()))
	}
	plan, err := runstore.PlanPruning(ctx, store, f.keepRuns)
	if err != nil {
		return open.WithStoreCode(fmt.Errorf("prune %s: %w", name, err))
	}
	if err := f.askCluster(ctx, store, plan); err != nil {
		return fmt.Errorf("prune %s: %w", name, err)
	}
	for _, note := range plan.Notes {
		fmt.Fprintln(stderr, "ringleader: warning:", printable.Escape(strings.ReplaceAll(note, "\n", "; ")))
	}
	if f.yes {
		err = open.WithStoreCode(plan.Delete(ctx))
	}
	return errors.Join(err, f.printPruning(out, plan))
}

// pruneLimit is how long the command waits for the cluster.
const pruneLimit = 10 * time.Second

// askCluster spares what the jobs of a claimed store's cluster still need.
func (f *pruneFlags) askCluster(ctx context.Context, store checkpoints.Store, plan *runstore.Pruning) error {
	claimed, err := claim.Read(ctx, store)
	switch {
	case errors.Is(err, checkpoints.ErrNotExist):
		return nil
	case errors.Is(err, checkpoints.ErrUnavailable):
		return open.WithStoreCode(err)
	case err != nil:
		return f.tolerate(open.WithStoreCode(err))
	}
	coordinators := f.cluster.connect()
	defer coordinators.close()
	cl, err := coordinators.client()
	if err != nil {
		return f.tolerate(err)
	}
	asking, cancel := context.WithTimeout(ctx, pruneLimit)
	defer cancel()
	request := &rpcpb.ClearPruningRequest{Store: runstore.FindPlace(store.URL()), JobId: claimed.Job, Owner: claimed.Owner}
	for _, c := range plan.Checkpoints {
		request.Directories = append(request.Directories, c.Directory)
	}
	answer, err := cl.ClearPruning(asking, request)
	var jobs []*rpcpb.JobInfo
	if err == nil {
		jobs, err = listWithArchived(asking, cl)
	}
	switch {
	case status.Code(err) == codes.PermissionDenied:
		return exitcode.WithStatus(err)
	case err != nil:
		return f.tolerate(exitcode.WithStatus(err))
	case !answer.KnowsJob:
		unknown := fmt.Errorf("the cluster does not know %.100q, which has claimed the store", claimed.Job)
		if err := f.tolerate(exitcode.With(exitcode.Input, unknown)); err != nil {
			return err
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(answer.Needed)) {
		plan.SpareRunsOf(dir, answer.Needed[dir])
	}
	if err := plan.Discount(ctx, findUnsuccessful(ctx, store, jobs)); err != nil || !f.yes {
		return open.WithStoreCode(err)
	}
	asking, cancel = context.WithTimeout(ctx, pruneLimit)
	defer cancel()
	request.Deletes = true
	request.Directories = nil
	for _, c := range plan.Checkpoints {
		if c.Spared == "" {
			request.Directories = append(request.Directories, c.Directory)
		}
	}
	answer, err = cl.ClearPruning(asking, request)
	if len(answer.GetNeeded()) > 0 {
		return errors.New("a job has just begun to need one of the checkpoints, so nothing was deleted; run the command again")
	}
	return exitcode.WithStatus(err)
}

// listWithArchived returns all jobs that the cluster remembers. A plain list has only recent ones.
func listWithArchived(ctx context.Context, cl *client.Client) ([]*rpcpb.JobInfo, error) {
	recent, err := cl.List(ctx)
	if err != nil {
		return nil, err
	}
	archived, err := cl.ListPage(ctx, &rpcpb.ListJobsRequest{Filter: &rpcpb.JobFilter{Archived: true}})
	return append(recent, archived.GetJobs()...), err
}

// findUnsuccessful returns the newest checkpoints of a store's jobs with which none has succeeded.
func findUnsuccessful(ctx context.Context, store checkpoints.Store, jobs []*rpcpb.JobInfo) map[string]bool {
	lists, unread := written.Read(ctx, store)
	succeeded := map[string]bool{}
	unsuccessful := map[string]bool{}
	for _, j := range jobs {
		dir := client.FindCheckpoint(j, -1).GetDirectory()
		if j.State == rpcpb.JobState_JOB_STATE_SUCCEEDED && lists.HasJob(j.Id) {
			succeeded[dir] = true
		} else if j.State != rpcpb.JobState_JOB_STATE_SUCCEEDED && (lists.HasJob(j.Id) || unread != nil) {
			unsuccessful[dir] = true
		}
	}
	maps.DeleteFunc(unsuccessful, func(dir string, _ bool) bool { return succeeded[dir] })
	return unsuccessful
}

// tolerate turns the reason why the cluster cannot tell into a warning, if the user has allowed it.
func (f *pruneFlags) tolerate(err error) error {
	if !f.withoutCluster {
		return fmt.Errorf("%w; only the store's cluster knows which jobs are kept or still need a checkpoint. "+
			"To prune anyway, pass --without-cluster", err)
	}
	fmt.Fprintln(stderr, "ringleader: warning: kept jobs without a mark and the sources of other jobs may not be spared:", printable.Escape(err.Error()))
	return nil
}

func (f *pruneFlags) printPruning(out io.Writer, plan *runstore.Pruning) error {
	list := append([]runstore.OldCheckpoint{}, plan.Checkpoints...)
	slices.SortStableFunc(list, func(a, b runstore.OldCheckpoint) int { return slices.Compare(a.Runs, b.Runs) })
	var count, bytes int64
	for _, c := range list {
		if c.Deleted || !f.yes && c.Spared == "" {
			count++
			bytes += c.Bytes
		}
	}
	err := cli.PrintList(out, f.asJSON, list, "RUN\tSTEP\tSIZE\tDIRECTORY\tRESULT", func(c runstore.OldCheckpoint) string {
		result := "to delete"
		if c.Deleted {
			result = "deleted"
		} else if c.Spared != "" {
			result = "stays: " + printable.Escape(c.Spared)
		}
		return fmt.Sprintf("%s\t%d\t%s\t%s\t%s", formatRuns(c.Runs), c.Step, printable.Bytes(c.Bytes), c.Directory, result)
	})
	switch {
	case f.yes:
		fmt.Fprintf(stderr, "Freed %s.\n", printable.Bytes(bytes))
	case count > 0:
		fmt.Fprintf(stderr, "Nothing was deleted. To free %s, repeat the command with --yes.\n", printable.Bytes(bytes))
	default:
		fmt.Fprintln(stderr, "There is nothing to delete.")
	}
	return err
}
