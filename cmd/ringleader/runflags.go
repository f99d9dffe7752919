package main

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

// prepareRuns lets a command that reads runs by their URLs take ids and keys too. It replaces each
// RUN by a URL that opener can read. A command with its own connection calls findRun itself.
func prepareRuns(cmd *cobra.Command) {
	if !cli.TakesRuns(cmd) || cmd.Flags().Lookup("token-file") != nil {
		return
	}
	var cluster clusterFlags
	cluster.registerFlags(cmd)
	// A command with these flags may run a program on a data set.
	if cmd.Flags().Lookup("allow-programs") != nil && cmd.Flags().Lookup("data") != nil {
		cli.AddWaiveFlag(cmd, &opener.Waivers, objection.OtherImport)
	}
	cli.PrepareFlags(cmd.Flags())
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		coordinators, before := cluster.connect(), opener
		defer func() { coordinators.close(); opener = before }()
		var missing error
		resolve := func(name string) (string, error) {
			parsed := runname.Parse(name)
			followsNewest := cmd.Annotations[cli.FollowsRuns] != "" && parsed.Kind == runname.ByRecency
			if followsNewest { // the command looks the checkpoint up again and again
				name = parsed.Run
			}
			found, err := coordinators.findRun(cmd.Context(), name)
			if err != nil {
				return "", err
			}
			if found.isRelayed() {
				opener.Stores.Relayed = append(opener.Stores.Relayed, found.relayed)
			}
			missing = errors.Join(missing, found.missing)
			switch {
			case followsNewest && found.job.GetEndedMs() == 0:
				return found.url + parsed.Suffix, nil
			case followsNewest, cmd.Annotations[cli.TakesUnfinished] != "":
				return found.findNewest()
			}
			return found.findResult()
		}
		if args, err = replaceRuns(cmd, args, resolve); err != nil {
			if v := cli.JSONOf(cmd); v != nil && !v.IsSwitch() {
				err = errors.Join(err, cli.WriteFailure(cmd.OutOrStdout(), v.File(), err))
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
	if err := cli.ReplaceRunFlags(cmd, resolve); err != nil {
		return nil, err
	}
	args = slices.Clone(args)
	names := strings.Fields(cmd.Use)[1:]
	for i := range args {
		if strings.Contains(names[min(i, len(names)-1)], cli.RunValue) && cmd.Annotations[cli.ArgumentFlag] == "" {
			if args[i], err = resolve(args[i]); err != nil {
				return nil, err
			}
		}
	}
	return args, nil
}
