package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/kept"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// keepFlags are the flags of checkpoint keep.
type keepFlags struct {
	cluster      clusterFlags
	undo, asJSON bool
}

func checkpointKeep() *cobra.Command {
	var f keepFlags
	cmd := &cobra.Command{
		Use: "keep RUN", Short: "Mark a run as kept in its store",
		Long: `
"checkpoint prune" then spares the run, its job does not expire, and retention spares the
named checkpoint and the best one. The command needs no cluster, but must be able to write
to the store. --undo also removes the marks of jobs that the cluster does not keep.`,
		Example: "  ringleader checkpoint keep s3://bucket/nightly\n  ringleader checkpoint keep s3://bucket/nightly/step-00000300-1234abcd --undo",
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.keepRun(cmd.Context(), args[0], cmd.OutOrStdout())
		},
	}
	cmd.Flags().BoolVar(&f.undo, "undo", false, "remove the run's marks")
	f.cluster.registerFlags(cmd)
	cmd.ValidArgsFunction = completeRun(&f.cluster)
	return cli.AddJSONSwitch(cmd, &f.asJSON)
}

func (f *keepFlags) keepRun(ctx context.Context, name string, out io.Writer) error {
	coordinators := f.cluster.connect()
	defer coordinators.close()
	found, err := coordinators.findExistingRun(ctx, name)
	if err != nil {
		return err
	}
	return f.markRun(ctx, coordinators, found, name, out)
}

// markRun marks the run that the user has named, or with --undo removes its marks.
func (f *keepFlags) markRun(ctx context.Context, coordinators *connection, found foundRun, name string, out io.Writer) (err error) {
	if found.isRelayed() {
		return exitcode.With(exitcode.Input, fmt.Errorf("keep %s: this machine cannot reach its store; use `ringleader job keep`", name))
	}
	if found.url, err = found.findNewest(); err != nil {
		return err
	}
	run, err := found.opener.Stores.Names().Resolve(ctx, found.newRequest())
	if err != nil {
		return err
	}
	defer run.Store.Close()
	result := cli.Fields{"store": run.Store.URL(), "run": run.Number, "kept": true}
	if !f.undo {
		// A job's name stands for that job's last checkpoint. If a later job has continued the run,
		// the run's newest checkpoint is a different one, and Keep would mark that instead.
		if dir := path.Base(found.url); run.Run.Has(dir) {
			run.Checkpoints = []checkpoints.Found{{Dir: dir, Committed: true}}
		}
		mark, err := run.Keep(ctx)
		if err != nil {
			return open.WithStoreCode(fmt.Errorf("keep %s: %w", name, err))
		}
		return cli.PrintValue(out, f.asJSON, result, "run %d of %s is kept, with %s\n",
			run.Number, run.Store.URL(), printable.Escape(strings.Join(mark.Checkpoints, ", ")))
	}
	keeper, err := removeMarks(ctx, coordinators, run)
	if err != nil {
		return open.WithStoreCode(fmt.Errorf("remove the marks of %s: %w", name, err))
	}
	if keeper != "" {
		return cli.PrintValue(out, f.asJSON, result, "run %d of %s is still kept by its job; to end that, run `ringleader job keep %s --undo`\n",
			run.Number, run.Store.URL(), keeper)
	}
	result["kept"] = false
	return cli.PrintValue(out, f.asJSON, result, "run %d of %s is not kept\n", run.Number, run.Store.URL())
}

// removeMarks deletes a run's marks from its store. A job's mark stays if the cluster says that the
// job is still kept. keeper is then the id of that job, and is empty otherwise.
func removeMarks(ctx context.Context, coordinators *connection, run *runstore.Named) (keeper string, _ error) {
	marks, err := run.ListMarks(ctx)
	if err != nil {
		return "", err
	}
	for _, m := range marks {
		if m.Job != "" && coordinators.keepsJob(ctx, m.Job) {
			keeper = m.Job
		} else if err := run.Store.Delete(ctx, m.Name); err != nil {
			return "", err
		}
	}
	return keeper, nil
}

// keepsJob reports whether the cluster says that a job is kept. A cluster that does not answer may
// be gone for good, so that counts as no, with a warning.
func (c *connection) keepsJob(ctx context.Context, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, keyLimit)
	defer cancel()
	j, err := c.getJob(ctx, id)
	if err != nil {
		fmt.Fprintf(stderr, "ringleader: warning: removing the mark of %s, although no cluster has said whether that job is kept (%s); "+
			"to mark it again, run `ringleader job keep %[1]s`\n", id, printable.Escape(err.Error()))
	}
	return j.GetKept()
}

// updateMark writes a job's mark if the job is kept, and removes it otherwise. That is normally the
// leader's task. `job keep` calls this if the leader cannot reach the store.
func updateMark(ctx context.Context, j *rpcpb.JobInfo) error {
	spec, err := job.FromCanonical(j.Spec)
	if err != nil {
		return errors.New("the job's record does not name its store; use `ringleader checkpoint keep`")
	}
	ctx, cancel := context.WithTimeout(ctx, refusedLimit)
	defer cancel()
	store, err := opener.Stores.OpenStore(ctx, spec.How.Store)
	if err != nil {
		return err
	}
	defer store.Close()
	newest := client.FindCheckpoint(j, -1)
	switch {
	case newest == nil && j.Kept:
		return errors.New("the job has no checkpoint; repeat the command when it has one")
	case newest == nil:
		return nil
	case !j.Kept:
		// Deleting a missing file succeeds. So first make sure that this machine really sees the
		// store, and not, for example, the empty folder of a disk that is not mounted.
		if found, err := checkpoints.List(ctx, store, ""); len(found) == 0 {
			return cmp.Or(err, fmt.Errorf("find a checkpoint in %s: %w", store.URL(), checkpoints.ErrNotExist))
		}
		return store.Delete(ctx, kept.NameJob(j.Id))
	}
	mark := kept.Mark{Run: max(int(j.Run), checkpoints.FirstRun)}
	if j.EndedMs != 0 {
		mark.Run = int(j.Run)
		mark.Checkpoints = slices.Compact([]string{newest.Directory, cmp.Or(j.Best, newest).Directory})
	}
	return kept.WriteBeside(ctx, store, kept.NameJob(j.Id), mark)
}
