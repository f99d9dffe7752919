package main

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

func coordinatorBackup() *cobra.Command {
	var cluster clusterFlags
	var dir string
	var salvage bool
	cmd := &cobra.Command{
		Use: "backup FILE", Short: "Copy all jobs and their histories to a file",
		Long: `
The file contains what the coordinators store: jobs, workers and the list of
checkpoints. "ringleader coordinator restore" makes a new cluster from it. If the
command fails, an existing file stays as it is.

If no majority of the coordinators can run, --data-dir reads the directory of a
stopped one, and changes nothing there. The command prints the term and the number
of the last entry. Of several directories, use the one with the highest term, and
among those the one with the highest entry.

If entries of the directory are damaged, the command fails and says how many.
With --salvage, it saves all the others.`,
		Example: "  ringleader coordinator backup cluster.backup\n  ringleader coordinator backup cluster.backup --data-dir /var/lib/ringleader",
		RunE: func(cmd *cobra.Command, args []string) error {
			if dir != "" {
				return exitcode.With(exitcode.Input, backUpDirectory(cmd, dir, args[0], salvage))
			}
			if salvage {
				return exitcode.With(exitcode.Usage, errors.New("--salvage needs --data-dir: a running cluster has no damaged entries"))
			}
			return cluster.withClient(func(cl *client.Client) error {
				copied, err := cl.BackUp(cmd.Context())
				if err != nil {
					return exitcode.WithStatus(err)
				}
				return exitcode.With(exitcode.Input, writeBackup(args[0], copied))
			})
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", "", "DIR: directory of a stopped coordinator, instead of a running cluster")
	cmd.Flags().BoolVar(&salvage, "salvage", false, "with --data-dir: save what is readable, even if entries are lost")
	cluster.registerFlags(cmd)
	return cmd
}

// backUpDirectory writes the backup of a stopped coordinator, and reports what it lacks.
func backUpDirectory(cmd *cobra.Command, dir, file string, salvage bool) error {
	if coordinator.IsOwnFile(dir, file) {
		return fmt.Errorf("FILE %s is a part of the directory %s; expected a path outside of it", file, dir)
	}
	var copied bytes.Buffer
	r, err := coordinator.RescueDir(dir, &copied, salvage)
	if errors.Is(err, coordinator.ErrEntriesLost) {
		err = fmt.Errorf("%w. Use the directory of a different coordinator, or pass --salvage to save the rest", err)
	}
	if err == nil {
		err = writeBackup(file, copied.Bytes())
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

// writeBackup replaces a file, unless the new content could not be restored.
func writeBackup(file string, content []byte) error {
	if _, err := state.ReadSnapshot(bytes.NewReader(content)); err != nil {
		return fmt.Errorf("verify the backup: %w", err)
	}
	return atomicfile.WriteFile(file, content, 0o600)
}
