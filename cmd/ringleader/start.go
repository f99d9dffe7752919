package main

import (
	"github.com/ringleader-dev/ringleader/backends"
)

const startUsage = "RUN: take the first weights from this run or checkpoint; the job begins at step 0, with a schedule of its own"

// appendStart appends the assignment of --start-from. Unlike a path in the job file, its path
// starts at the working directory.
func appendStart(set *[]string, place string) (err error) {
	if backends.IsLocal(place) {
		place, err = backends.LocalPath(place)
	}
	*set = append(*set, "what.start.from="+place)
	return err
}
