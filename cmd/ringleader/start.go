package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
)

const startUsage = "RUN: take the initial weights from this run or checkpoint; the job begins at step 0, with a new schedule"

// appendStart appends the assignment of --start-from. Unlike a path in the job file, its path
// starts at the working directory.
func appendStart(set *[]string, place string) (err error) {
	if open.IsLocal(place) {
		place, err = open.LocalPath(place)
	}
	*set = append(*set, "what.start.from="+place)
	return err
}

// assignStart is appendStart for a local run, which may have no --start-from.
func (l *localFlags) assignStart(set *[]string) error {
	if l.start == "" {
		return nil
	}
	if err := appendStart(set, l.start); err != nil {
		return exitcode.With(exitcode.Usage, fmt.Errorf("--start-from: %w", err))
	}
	return nil
}

// allowStoredJob lets --resume take the place of a command's argument FILE.
func allowStoredJob(cmd *cobra.Command) {
	cli.AddProgramsFlag(cmd, &opener)
	check := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 && cmd.Flags().Lookup("resume").Value.String() != "" {
			return nil
		}
		return check(cmd, args)
	}
}

func addStoreFilesFlag(cmd *cobra.Command, isOff *bool) {
	cmd.Flags().BoolVar(isOff, "no-store-files", false, "keep no copy of the program's modules and configuration; workers read them from the disk")
}

// findOrigin is findRun for --resume or --start-from. A run that continues needs its source no
// more, so a failure is only added to missing.
func (c *connection) findOrigin(ctx context.Context, flag, name string, missing *error) foundRun {
	run, err := c.findRun(ctx, name)
	if place.IsAbsolute(name) && open.IsOutOfReach(err) {
		return foundRun{url: name, opener: opener} // whoever opens the job looks it up
	} else if err != nil {
		*missing = cmp.Or(*missing, fmt.Errorf("--%s %s: %w", flag, name, err))
		return foundRun{url: name, opener: opener}
	}
	return run
}

// findOrigins replaces the names of a local run's sources by URLs that opener can read. The caller
// passes the command's error through end.
func (l *localFlags) findOrigins(ctx context.Context) (end func(error) error) {
	conn, before := l.cluster.connect(), opener.Stores.Relayed
	var unknown error
	resolve := func(flag, name string, choose func(foundRun) (string, error)) string {
		run := conn.findOrigin(ctx, flag, name, &l.Missing)
		if unknown = errors.Join(unknown, run.missing); run.isRelayed() {
			opener.Stores.Relayed = append(opener.Stores.Relayed, run.relayed)
		}
		url, err := choose(run)
		if err != nil {
			l.Missing = cmp.Or(l.Missing, fmt.Errorf("--%s %s: %w", flag, name, err))
		}
		return cmp.Or(url, name)
	}
	l.Names.ResumeName, l.Names.StartName = l.Resume, l.start
	l.Resume = resolve("resume", l.Resume, foundRun.findNewest)
	l.start = resolve("start-from", l.start, foundRun.findResult)
	if len(opener.Stores.Relayed) > 0 {
		l.Missing = cmp.Or(l.Missing, exitcode.With(exitcode.Input, fmt.Errorf(
			"the workers of this machine cannot read %s; want access to that store, or `ringleader job submit`", opener.Stores.Relayed[0].URL())))
	}
	return func(err error) error {
		conn.close()
		if opener.Stores.Relayed = before; unknown != nil && errors.Is(err, fs.ErrNotExist) {
			return unknown
		}
		return err
	}
}

// setFromHere applies --set to a stored job. Relative paths start at the working directory.
func setFromHere(spec *job.Spec, set []string) error {
	here, err := os.Getwd()
	if err != nil {
		return err
	}
	return exitcode.With(exitcode.Usage, job.SetIn(spec, here, set...))
}
