package main

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// runValue is the name of arguments and of values of flags that name a run or a checkpoint.
const runValue = "RUN"

// aboutRuns explains runValue in the help of each command that takes one.
const aboutRuns = `A RUN is the id or key of a job, the directory of "ringleader local", or a store:
a path, file:///PATH or s3://BUCKET/PREFIX. RUN/step-00000300-1234abcd names one of its
checkpoints, and RUN/step-best the best one; the default is the newest. A renamed copy of
a checkpoint, or a link to one, is a RUN too. If this machine cannot read the store of
your job, the coordinators read it for you.`

// followsRuns is the annotation of a command that switches to the newer checkpoints of a run.
const followsRuns = "follows runs"

// listRunFlags returns the flags of a command that name a run.
func listRunFlags(cmd *cobra.Command) (flags []*pflag.Flag) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == runValue {
			flags = append(flags, f)
		}
	})
	return flags
}

// takesRuns reports whether an argument or a flag of a command names a run.
func takesRuns(cmd *cobra.Command) bool {
	return strings.Contains(cmd.Use, runValue) || len(listRunFlags(cmd)) > 0
}

// prepareRuns lets a command that reads runs by their URLs take ids and keys too. It replaces each
// RUN by a URL that opener can read. A command with its own connection calls findRun itself.
func prepareRuns(cmd *cobra.Command) {
	if !takesRuns(cmd) || cmd.Flags().Lookup("token-file") != nil {
		return
	}
	var cluster clusterFlags
	cluster.registerFlags(cmd)
	prepareFlags(cmd.Flags())
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		coordinators, before := cluster.connect(), opener
		defer func() { coordinators.close(); opener = before }()
		var missing error
		resolve := func(name string) (string, error) {
			found, err := coordinators.findRun(cmd.Context(), name)
			if err != nil {
				return "", err
			}
			if found.isRelayed() {
				opener.Stores.Relayed = append(opener.Stores.Relayed, found.relayed)
			}
			missing = errors.Join(missing, found.missing)
			if cmd.Annotations[followsRuns] != "" && found.job.GetEndedMs() == 0 {
				return found.url, nil
			}
			return found.findNewest()
		}
		if args, err = replaceRuns(cmd, args, resolve); err != nil {
			if v := jsonOf(cmd); v != nil && !v.isSwitch() {
				err = errors.Join(err, writeFailure(cmd.OutOrStdout(), v.file, err))
			}
			return err
		}
		if err = run(cmd, args); missing != nil && errors.Is(err, fs.ErrNotExist) {
			return missing
		}
		return err
	}
}

// replaceRuns replaces the runs in the flags and the arguments of a command.
func replaceRuns(cmd *cobra.Command, args []string, resolve func(string) (string, error)) (_ []string, err error) {
	for _, f := range listRunFlags(cmd) {
		url, err := resolve(f.Value.String())
		if err == nil {
			err = f.Value.Set(url)
		}
		if err != nil {
			return nil, fmt.Errorf("--%s %s: %w", f.Name, f.Value, err)
		}
	}
	args = slices.Clone(args)
	names := strings.Fields(cmd.Use)[1:]
	for i := range args {
		if strings.Contains(names[min(i, len(names)-1)], runValue) && cmd.Annotations[argumentFlag] == "" {
			if args[i], err = resolve(args[i]); err != nil {
				return nil, err
			}
		}
	}
	return args, nil
}

// argumentFlag is the annotation with the name of the flag that a command's argument sets.
const argumentFlag = "flag of the argument"

// addArgumentFlag gives a command an argument, which can also be given as a flag. name is RUN or
// FILE, in brackets if the command runs without it.
func addArgumentFlag(cmd *cobra.Command, value *string, name, flag string) {
	bare := strings.Trim(name, "[]")
	cmd.Flags().StringVar(value, flag, "", bare+": the same as the argument "+bare)
	cmd.Use += " " + name
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[argumentFlag] = flag
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch given := cmd.Flags().Changed(flag); {
		case len(args) > 1:
			return cobra.MaximumNArgs(1)(cmd, args)
		case len(args) == 1 && given:
			return fmt.Errorf("%s is given twice: as %q and as --%s", bare, args[0], flag)
		case len(args) == 1:
			*value = args[0]
		case !given && name == bare:
			return fmt.Errorf("%s is missing", bare)
		}
		return nil
	}
}
