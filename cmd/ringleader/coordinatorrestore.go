package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

func coordinatorRestore() *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use: "restore FILE", Short: "Restore a backup into the data directory of a new coordinator",
		Long: `
FILE is a path or s3://BUCKET/NAME.

Stop all coordinators of the old cluster first. Then start a coordinator on the
new directory, and more of them on empty directories with --join. Workers reconnect
automatically, and jobs continue. A coordinator that returns with its old
directory cannot join the new cluster, and "ringleader coordinator list" names it.

A restore undoes everything since the backup, including token revocations. The command
tells you what to repeat.`,
		Example: "  ringleader coordinator restore cluster.backup --data-dir /var/lib/ringleader-new",
		RunE: func(cmd *cobra.Command, args []string) error {
			backup, err := readBackup(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			restored, err := state.ReadSnapshot(bytes.NewReader(backup))
			if err != nil {
				return exitcode.With(exitcode.Input, fmt.Errorf("%s is no backup, or is damaged: %w", args[0], err))
			}
			if err := coordinator.RestoreDir(dir, bytes.NewReader(backup)); err != nil {
				return exitcode.With(exitcode.Input, err)
			}
			describeRestore(cmd.ErrOrStderr(), restored.View())
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", "", "DIR: an empty directory for the coordinator (required)")
	return cmd
}

// describeRestore tells what a backup has, and what a return to it undoes. A backup does not
// record its time, but was made after its newest event.
func describeRestore(w io.Writer, v state.View) {
	var newestMS int64
	var jobs, unfinished int
	for j := range v.Jobs() {
		jobs++
		if !state.Ended(j) {
			unfinished++
		}
		for _, e := range j.Events {
			newestMS = max(newestMS, e.TimeMs)
		}
	}
	var revoked []string
	for t := range v.Revoked() {
		newestMS = max(newestMS, t.TimeMs)
		revoked = append(revoked, strings.TrimSpace(t.Serial+" "+t.Name))
	}
	fmt.Fprintf(w, "The backup has %d jobs; %d of them had not ended. Its newest event (UTC): %s. Its revocations: %s.\n",
		jobs, unfinished, cmp.Or(formatTime(timeOfMillis(newestMS), time.DateTime), "none"), cmp.Or(strings.Join(revoked, ", "), "none"))
	fmt.Fprint(w, `The restore undoes all that came after the backup:
  * Tokens that were revoked since then work again, and so do names that were locked out.
    Repeat "ringleader token revoke", or change the cluster key before you start the coordinator.
  * Jobs that have ended, or were paused or cancelled since then, run again, from the newest checkpoints in their stores.
    Deleted jobs are back without their files.
  * Later jobs are forgotten. Their stores stay, and --resume STORE continues them.
    Workers that still train one store its state, and "ringleader coordinator list" then names it.
  * Later changes of queues, of secrets and of jobs are lost, and so is each "ringleader job keep".
    Repeat it in time: --keep-ended counts from now for all jobs of the backup.
If this is a drill, start the coordinator without --stores, --keep-ended, --peers or workers, at an address
that production does not know. It cannot tell a drill from a disaster, and could delete production's files.
`)
	if n := len(slices.Collect(v.Secrets())); n > 0 {
		fmt.Fprintf(w, `The backup has %d secrets, which are sealed with the cluster key of its time. If the key has changed since,
add the old one as the second line of the token file until "ringleader secret list" shows none as unreadable.
`, n)
	}
}
