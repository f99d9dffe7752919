package commands

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

func dataAdd(env cli.Env) *cobra.Command {
	var asJSON bool
	var o importer.AddOptions
	var sqlFile, servedURL, windows string
	var device devices.DeviceOptions
	cmd := &cobra.Command{
		Use:   "add DATA [SOURCE...] --out NEW",
		Short: "Create a data set from an existing one and a new day of actions",
		Long: `
Existing items keep their vectors, and new items are placed in the same space. A model
trained on DATA can therefore read NEW, or be fine-tuned on it with --start-from. A
fresh import would compute different vectors. DATA is not modified.

The command reads each SOURCE with the options that the import has stored. A flag
overrides the stored option from now on. Data sets from earlier versions or from "data
complete" store no options, so repeat the import's flags.

Rows that are already in DATA count once, and late rows are inserted in time order. The
cut of NEW is where its traffic ends, so a job trains on everything. A SOURCE without rows is a
day without actions.

With --daily-logs, NEW records which logs it has, so the next call makes up for a night
that was missed or a log that came late. A log may gain rows later. If it loses or
changes one, the command objects, because DATA still has the old row.

--requests and --daily-requests add impressions for a ranker, with the labels and the
features of the data set. --numbers and --categories may name new columns, which count
as missing on earlier days. With "--rank-cut end", rankers train on all impressions from
now on. Otherwise the ranker's evaluation keeps its length, and moves to the last days.
NEW shares the unchanged days of impressions with DATA, and remains complete without it.

--served adds the pages that servers have logged as impressions, up to --until, which
may be a time. Their labels come from the posted actions and the data set's own, by
--windows. A label is unknown until all sources of actions have passed the end of its
window, and a later call fills it in.

With --items or --vectors, all items of that file enter the catalogue, and can be
recommended before their first action.

--retire-items, --restore-items and --erase-users each read a text file with one id on
each line, and need no SOURCE. A retired item appears in no list until it is restored,
but stays in the users' histories. An erased user's rows are removed, and are also left
out of all later sources. A ledger beside NEW and DATA also keeps the user out of the
older data sets of the same import.`,
		Example: "  ringleader data add shop-0301 day.csv --out shop-0302\n" +
			"  ringleader data add shop-0301 day.csv --items products.csv --keep-days 365 --out shop-0302\n" +
			"  ringleader data add shop-0302 --retire-items sold-out.txt --erase-users closed.txt --out shop-new",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := completeOptions(cmd, env, &o.Options, args[1:], sqlFile); err != nil {
				return err
			}
			if windows != "" {
				var err error
				if o.Windows, err = served.ParseWindows(windows); err != nil {
					return exitcode.With(exitcode.Usage, fmt.Errorf("--windows %w", err))
				}
			}
			if servedURL != "" {
				var err error
				if o.Served, err = recommend.OpenServed(cmd.Context(), env.Opener.Stores, servedURL); err != nil {
					return err
				}
				defer o.Served.Store.Close()
			}
			old, err := env.Opener.Stores.OpenStore(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			defer old.Close()
			before, err := env.Opener.ReadDataMeta(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if hasTables := before.Ranking != nil && before.Ranking.Tables != nil; o.Requests+o.DailyRequests+servedURL == "" && !hasTables {
				cli.NoteUnused(cmd, "without --requests, --daily-requests or --served", "labels", "numbers", "categories", "position", "request-id", "request-shift", "rank-cut", "rank-until")
			}
			add := func(folder, name string, repeated dataset.Erased) (dataset.Meta, error) {
				o := o
				if o.Repeated = repeated; repeated != nil || !open.IsLocal(o.Out) {
					o.CopiedTo = o.Out
				}
				o.LeavesShared = !open.IsLocal(o.Out)
				o.Out, o.Name = folder, cmp.Or(o.Name, name)
				o.Cache = env.Opener.DataCache()
				return recommend.AddDays(cmd.Context(), old, o, device, cmd.ErrOrStderr())
			}
			meta, err := writeData(cmd, env, o.Out, old, func(folder, name string) (dataset.Meta, error) { return add(folder, name, nil) })
			if err != nil {
				meta, err = confirmRepeat(cmd, env, o.Out, &before, add, err)
			}
			if err != nil {
				return open.WithStoreCode(err)
			}
			return printMeta(cmd, asJSON, o.Out, meta)
		},
	}
	addLogFlags(cmd, &o.Options, &sqlFile)
	f := cmd.Flags()
	f.Float64Var(&o.KeepDays, "keep-days", 0, "N: drop the actions that are N days older than the last one; 0 keeps all (default: 0)")
	f.StringVar(&o.Cut, "cut", "", "TIME: end of the training data, UTC (default: the last action, or --eval-days before it)")
	f.Float64Var(&o.EvalDays, "eval-days", 0, "N: days after the cut on which models are evaluated")
	f.IntVar(&o.MinItemUsers, "min-item-users", 0, "N: a new item waits until N users have chosen it; 0 takes all items (default: as in the import)")
	f.BoolVar(&o.RoundVectors, "round-vectors", false, "from now on, round the vectors of new items to half precision, so that the data set keeps that precision")
	f.StringVar(&o.RetireItems, "retire-items", "", "FILE: ids of items that must no longer be recommended")
	f.StringVar(&o.RestoreItems, "restore-items", "", "FILE: ids of retired items that may be recommended again")
	f.StringVar(&o.EraseUsers, "erase-users", "", "FILE: ids of users whose rows are removed, now and from later sources")
	f.StringVar(&o.DailyLogs, "daily-logs", "", "DIR: add the logs in this folder that DATA lacks; their names begin with a date, as in 2025-04-21.csv")
	addRequestFlags(cmd, &o.Options)
	cli.AddWaiveFlag(cmd, &o.Waivers, objection.LateImpressions, objection.EarlyActions, objection.LeakingFeature,
		objection.VanishedLabel, objection.CorrectedLog, objection.UnrecordedErasure)
	f.StringVar(&o.DailyRequests, "daily-requests", "", "DIR: as --daily-logs, for impressions")
	f.StringVar(&servedURL, "served", "", "URL: add the pages of this log of serve --served as impressions")
	f.StringVar(&windows, "windows", "", windowsHelp+" (default: as stored)")
	f.StringVar(&o.RankCut, "rank-cut", "", "TIME: rankers train on requests up to this time; end trains on all of them from now on, and last-day keeps the last 24 hours for the evaluation")
	f.StringVar(&o.RankUntil, "rank-until", "", "TIME: rankers are evaluated on requests up to this time (default: the last one)")
	f.StringVar(&o.FirstDay, "first-day", "", "DATE: the first day to take from --daily-logs, --daily-requests and --served (default: where DATA ends)")
	f.StringVar(&o.Until, "until", "", "DATE: the last day to take from --daily-logs, --daily-requests and --served (required with them); with --served, also a time in UTC")
	f.StringSliceVar(&o.SkipDays, "skip-day", nil, "DATE,...: leave out the impressions of these days (UTC), also those that DATA has already")
	addCacheFlag(cmd, env)
	cli.AddDeviceFlags(cmd, &device)
	return cli.AddJSONSwitch(cmd, &asJSON)
}

// confirmRepeat lets a scheduler repeat a finished addition. It makes the data set again in a
// temporary folder, and returns the refusal of the output unless that has the same one, intact.
func confirmRepeat(
	cmd *cobra.Command, env cli.Env, out string, before *dataset.Meta,
	add func(folder, name string, repeated dataset.Erased) (dataset.Meta, error), refusal error,
) (dataset.Meta, error) {
	ctx := cmd.Context()
	there, err := env.Opener.ReadDataMeta(ctx, out)
	if err != nil || there.Origin != cmp.Or(before.Origin, before.Digest) {
		return there, refusal
	}
	store, err := env.Opener.Stores.OpenStore(ctx, out)
	if err != nil {
		return there, err
	}
	defer store.Close()
	erased, err := there.ReadErased(ctx, store)
	if err != nil {
		return there, fmt.Errorf("%w; its data set is damaged: %w", refusal, err)
	}
	temp, err := scratch.CreateTemp("ringleader-import-")
	if err != nil {
		return there, errors.Join(refusal, err)
	}
	defer temp.Remove()
	again, err := add(filepath.Join(temp.Path, "data"), there.Name, erased)
	if err != nil {
		return there, refusal
	}
	if !again.Repeats(&there) {
		return there, fmt.Errorf("%w; its data set differs from the result of this command", refusal)
	}
	if problems := dataset.Check(ctx, store); len(problems) > 0 {
		return there, fmt.Errorf("%w; its data set is damaged: %w", refusal, problems[0])
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "%s has this data set already\n", out)
	return there, nil
}
