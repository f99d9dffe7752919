package main

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

func coordinatorBackup() *cobra.Command {
	var cluster clusterFlags
	var dir string
	var salvage bool
	var waivers objection.Waivers
	cmd := &cobra.Command{
		Use: "backup FILE", Short: "Copy all jobs and their histories to a file",
		Long: `
The file contains what the coordinators store: jobs, workers and the list of
checkpoints. "ringleader coordinator restore" makes a new cluster from it. If the
command fails, an existing file stays as it is.

FILE is a path or s3://BUCKET/NAME. If it ends with a slash, the command adds a dated
name, and prints it. A backup has every job's settings, but not the cluster key.

If no majority of the coordinators can run, --data-dir reads the directory of a
stopped one, and changes nothing there. The command prints the term and the number
of the last entry. Of several directories, use the one with the highest term, and
among those the one with the highest entry.

If entries of the directory are damaged, the command fails and says how many.
With --salvage, it saves all the others.`,
		Example: "  ringleader coordinator backup cluster.backup\n  ringleader coordinator backup s3://backups/ringleader/\n" +
			"  ringleader coordinator backup cluster.backup --data-dir /var/lib/ringleader",
		RunE: func(cmd *cobra.Command, args []string) error {
			file := nameBackup(args[0], time.Now())
			if dir != "" {
				return backUpDirectory(cmd, dir, file, salvage)
			}
			if salvage {
				return exitcode.With(exitcode.Usage, errors.New("--salvage needs --data-dir: a running cluster has no damaged entries"))
			}
			return cluster.withClient(func(cl *client.Client) error {
				copied, err := cl.BackUp(cmd.Context())
				if err != nil {
					return exitcode.WithStatus(err)
				}
				info, _ := cl.Cluster(cmd.Context()) // a cluster that fails now needs its backup
				if err := checkBackupPlace(file, info.GetStores(), waivers); err != nil {
					return err
				}
				if err := writeBackup(cmd.Context(), file, copied); err != nil {
					return err
				}
				if file != args[0] {
					_, err = fmt.Fprintln(cmd.OutOrStdout(), file)
				}
				return err
			})
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", "", "DIR: directory of a stopped coordinator, instead of a running cluster")
	cmd.Flags().BoolVar(&salvage, "salvage", false, "with --data-dir: save what is readable, even if entries are lost")
	cli.AddWaiveFlag(cmd, &waivers, objection.ExposedBackup)
	cluster.registerFlags(cmd)
	return cmd
}

// backUpDirectory writes the backup of a stopped coordinator, and reports what it lacks.
func backUpDirectory(cmd *cobra.Command, dir, file string, salvage bool) error {
	if coordinator.IsOwnFile(dir, file) {
		return exitcode.With(exitcode.Input, fmt.Errorf("FILE %s is a part of the directory %s; expected a path outside of it", file, dir))
	}
	var copied bytes.Buffer
	r, err := coordinator.RescueDir(dir, &copied, salvage)
	if errors.Is(err, coordinator.ErrEntriesLost) {
		err = fmt.Errorf("%w. Use the directory of a different coordinator, or pass --salvage to save the rest", err)
	}
	err = exitcode.With(exitcode.Input, err)
	if err == nil {
		err = writeBackup(cmd.Context(), file, copied.Bytes())
	}
	if err != nil {
		return fmt.Errorf("back up %s: %w", dir, err)
	}
	notes := cmd.ErrOrStderr()
	switch {
	case r.Lost > 0:
		fmt.Fprintf(notes, "ringleader: warning: %s. Lost entries: %d, from entry %d on. "+
			"The backup lacks their decisions, and later ones that depend on them\n", printable.Escape(r.Damage), r.Lost, r.FirstLost)
	case r.Damage != "":
		fmt.Fprintf(notes, "ringleader: warning: %s. The backup has all entries that the directory records\n", printable.Escape(r.Damage))
	}
	fmt.Fprintf(notes, "The log of %s ends in term %d.\n", printable.Escape(dir), r.Term)
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: up to entry %d\n", file, r.Index)
	return err
}
