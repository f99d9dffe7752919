package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// RunValue is the name of arguments and of values of flags that name a run or a checkpoint.
const RunValue = "RUN"

// AboutRuns explains RunValue in the help of each command that takes one.
const AboutRuns = `A RUN is the id or key of a job, the directory of "ringleader local", or a store:
a path, file:///PATH or s3://BUCKET/PREFIX. RUN/step-00000300-1234abcd names one of its
checkpoints, RUN/step-best the best one, and RUN/step-last the newest. To export, serve or
start from a RUN without these, it must have succeeded. A renamed copy of a checkpoint, or
a link to one, is a RUN too. If this machine cannot read the store of your job, the
coordinators read it for you.`

// FollowsRuns is the annotation of a command that switches to the newer checkpoints of a run.
const FollowsRuns = "follows runs"

// TakesUnfinished is the annotation of a command that only measures a model, so that the name of a
// job that has not succeeded may stand for its newest checkpoint.
const TakesUnfinished = "takes unfinished runs"

// Annotate gives a command an annotation, and returns the command.
func Annotate(cmd *cobra.Command, annotation string) *cobra.Command {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[annotation] = "yes"
	return cmd
}

// ListRunFlags returns the flags of a command that name a run.
func ListRunFlags(cmd *cobra.Command) (flags []*pflag.Flag) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == RunValue {
			flags = append(flags, f)
		}
	})
	return flags
}

// RunReplacer is the value of a flag in which Set cannot replace a run, such as a list.
type RunReplacer interface {
	ReplaceRuns(resolve func(run string) (url string, _ error)) error
}

// ReplaceRunFlags replaces each run in the flags of a command by its URL.
func ReplaceRunFlags(cmd *cobra.Command, resolve func(run string) (url string, _ error)) (first error) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		named, isNamed := f.Value.(*namedValue)
		if !isNamed || first != nil {
			return
		}
		var err error
		if replacer, ok := named.Value.(RunReplacer); ok {
			err = replacer.ReplaceRuns(resolve)
		} else if named.name == RunValue {
			var url string
			if url, err = resolve(f.Value.String()); err == nil {
				err = f.Value.Set(url)
			}
		}
		if err != nil {
			first = fmt.Errorf("--%s %s: %w", f.Name, f.Value, err)
		}
	})
	return first
}

// TakesRuns reports whether an argument or a flag of a command names a run.
func TakesRuns(cmd *cobra.Command) bool {
	return strings.Contains(cmd.Use, RunValue) || len(ListRunFlags(cmd)) > 0
}
