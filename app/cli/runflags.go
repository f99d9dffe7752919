package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// RunValue is the name of arguments and of values of flags that name a run or a checkpoint.
const RunValue = "RUN"

// AboutRuns explains RunValue in the help of each command that takes one.
const AboutRuns = `A RUN is the id or key of a job, the directory of "ringleader local", or a store:
a path, file:///PATH or s3://BUCKET/PREFIX. RUN/step-00000300-1234abcd names one of its
checkpoints, and RUN/step-best the best one; the default is the newest. A renamed copy of
a checkpoint, or a link to one, is a RUN too. If this machine cannot read the store of
your job, the coordinators read it for you.`

// FollowsRuns is the annotation of a command that switches to the newer checkpoints of a run.
const FollowsRuns = "follows runs"

// ListRunFlags returns the flags of a command that name a run.
func ListRunFlags(cmd *cobra.Command) (flags []*pflag.Flag) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == RunValue {
			flags = append(flags, f)
		}
	})
	return flags
}

// TakesRuns reports whether an argument or a flag of a command names a run.
func TakesRuns(cmd *cobra.Command) bool {
	return strings.Contains(cmd.Use, RunValue) || len(ListRunFlags(cmd)) > 0
}
