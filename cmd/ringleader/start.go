package main

import (
	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/backends"
)

const startUsage = "URL: take the first weights from this checkpoint, or from the newest good checkpoint of this run; " +
	"the job begins at step 0, with a schedule of its own"

// addStartFlag adds --start-from, which is an assignment to what.start.from.
func addStartFlag(cmd *cobra.Command, set *[]string) {
	cmd.Flags().Func("start-from", startUsage, func(place string) error { return appendStart(set, place) })
}

// appendStart appends the assignment of --start-from. Unlike a path in the job file, its path
// starts at the working directory.
func appendStart(set *[]string, place string) (err error) {
	if backends.IsLocal(place) {
		place, err = backends.LocalPath(place)
	}
	*set = append(*set, "what.start.from="+place)
	return err
}
