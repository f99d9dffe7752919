// Package open turns the names on a command line into stores, runs, data sets and jobs. It selects
// the implementation of each interface, and its errors have exit codes.
//
// Three types build on each other, so take the first one that is enough:
//
//   - Stores opens stores, and reads the runs and checkpoints in them.
//   - Opener opens data sets and programs. An Opening completes one job with what it finds there.
//   - Starter decides at which checkpoint one job starts.
package open

import (
	"context"
	"log/slog"

	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// Opener opens data sets and programs. Its fields describe this machine, and no single job.
type Opener struct {
	Stores Stores
	// Cache keeps decoded data sets, like the cache of a worker; empty: each opening fetches its
	// own.
	Cache string

	// Environment has the variables for programs of jobs, NAME=VALUE: os.Environ().
	Environment []string
	// Programs of checkpoints, and of jobs that others have submitted, may run.
	Programs      bool
	ProgramUser   string // runs them; empty: the user of this process
	ProgramDevice string // on which they compute: cpu, or cuda:N; empty: cpu
	// Sandbox confines programs, and has its own user in the place of ProgramUser; nil: unconfined.
	Sandbox      *sandbox.Sandbox
	Environments string // directory for the environments of programs; empty: the user's cache
	// EnvironmentsSize bounds the bytes of Environments; 0: a quarter of the disk.
	EnvironmentsSize int64
	// Log gets what programs print. nil: standard error does.
	Log *slog.Logger

	// pinModel replaces the part of PinData that opens the program or the data set. Tests set it.
	pinModel func(context.Context, *job.Spec) (training.Trainable, error)

	// Waivers come from the command's flags. A job lists its own in its file.
	Waivers objection.Waivers
}
