// Package cli has what the commands of the ringleader program share, so that they look and behave
// alike in whichever package they are defined: common flags, --json, tables, progress and help.
//
// A command declares what it takes, and the program applies the rules to the whole tree of
// commands before it runs one:
//
//   - The usage of a flag names its value, and says if it is needed: "DIR: the run (required)".
//   - AddJSONSwitch or AddJSONFlag gives it all forms of --json.
//   - An argument or a flag's value with the name RUN may be a job's id or key. The command gets a
//     URL in its place, which Env.Opener can read.
package cli

import (
	"io"

	"github.com/ringleader-dev/ringleader/app/open"
)

// Env is what a command gets from the program that runs it.
type Env struct {
	// Opener opens the stores, runs and data sets that flags and arguments name. Flags and the
	// search for runs change it, so a command must not copy it before it runs.
	Opener *open.Opener
	// Stderr receives the log of a server. Notes and progress go to the command's ErrOrStderr.
	Stderr io.Writer
	// LogFormat is shared, because the program reports a command's error in that format.
	LogFormat *LogFormat
	Version   string // names this build
}
