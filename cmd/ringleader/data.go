package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

func newData() *cobra.Command {
	return newGroup("data", "Import, extend, check and describe data sets", "",
		"  ringleader data import log.csv --out shop --user customer --time ordered_at --item sku",
		dataImport(), dataAdd(), dataComplete(), dataCheck(), dataDescribe(), dataUpgrade(), dataAudit(), dataAddVectors())
}

func dataImport() *cobra.Command {
	var asJSON bool
	var o importer.Options
	var sqlFile string
	cmd := &cobra.Command{
		Use:   "import SOURCE...",
		Short: "Import an interaction log from CSV, JSON or Parquet files",
		Long: `
Each row of the log is an action of a user on an item. SOURCE is a file, a folder, or a
quoted pattern, either local or at s3://BUCKET/KEY. COLUMN is the name of a column, or a
DuckDB expression over columns.

The command prints its decisions, such as the format of times. "data describe" shows
these lines again. The import fails if it cannot read a row, unless --skip-bad is set.

Actions after the cut are kept for evaluation. So are all actions of the held-out
users. Both are chosen here because the item vectors must not depend on them.

--split leave-one-out is the protocol of most published tables of next-item models: all
users train without their last two positives, which are kept for evaluation, and
simultaneous actions keep the order of the files.

The same files and options always give the same bytes.`,
		Example: `  ringleader data import log.csv.gz --out shop --user customer --time ordered_at --item sku \
      --action kind --positive purchase,save --items products.csv --item-text title,category
  ringleader data import ratings.dat --csv "delim='::', header=false" --out movies \
      --user column0 --item column1 --time column3 \
      --action "CASE WHEN column2 >= 7 THEN 'liked' ELSE 'rated' END" --positive liked`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := completeOptions(cmd, &o, args, sqlFile); err != nil {
				return err
			}
			if o.Split == importer.SplitLeaveOneOut && !cmd.Flags().Changed("holdout") {
				o.Holdout = 0
			}
			if o.Requests == "" {
				noteUnused(cmd, "without --requests: the data set cannot train a ranker", "labels", "rank-cut", "rank-until",
					"request-id", "request-shift", "numbers", "categories")
			}
			if o.Items == "" && len(o.ItemText) == 0 && o.Interest == "" {
				noteUnused(cmd, "without --items, --item-text or --interest", "item-id")
			}
			if o.Items == "" && o.Vectors == "" {
				noteUnused(cmd, "without --items or --vectors", "items-csv")
			}
			meta, err := writeData(cmd, o.Out, func(folder, name string) (dataset.Meta, error) {
				o := o
				o.Out, o.Name = folder, cmp.Or(o.Name, name)
				return importer.Import(cmd.Context(), o)
			})
			if err != nil {
				return open.WithStoreCode(err)
			}
			return printMeta(cmd, asJSON, o.Out, meta)
		},
	}
	addLogFlags(cmd, &o, &sqlFile)
	f := cmd.Flags()
	addRequestFlags(cmd, &o)
	f.StringVar(&o.RankCut, "rank-cut", "", "TIME: rankers train on requests from --cut to this time, or end to train on all of them (default: half of the time up to --rank-until)")
	f.StringVar(&o.RankUntil, "rank-until", "", "TIME: rankers are evaluated on requests up to this time (default: the end of the --eval-days)")
	f.StringVar((*string)(&o.Split), "split", "time", "NAME: what is kept for evaluation: time (actions after --cut, and held-out users) or leave-one-out (each user's last two positives)")
	f.StringVar(&o.Cut, "cut", "", "TIME: end of the training data, UTC, or end to train on all actions (default: --eval-days before the last action)")
	f.Float64Var(&o.EvalDays, "eval-days", 0, "N: days after the cut on which models are evaluated; 0 is --cut end (default: 14, or without --cut a quarter of a log of less than 56 days)")
	f.Float64Var(&o.Holdout, "holdout", 0.1, "FRACTION: fraction of the users to hold out for evaluation")
	f.IntVar(&o.MinItemUsers, "min-item-users", 1, "N: leave out items that fewer users chose; 0 keeps all items of SOURCE, --items and --vectors")
	return addJSONSwitch(cmd, &asJSON)
}

// addLogFlags adds the flags that say how a log is read.
func addLogFlags(cmd *cobra.Command, o *importer.Options, sqlFile *string) {
	f := cmd.Flags()
	f.StringVar(&o.Out, "out", "", "URL: new data set: a directory, or s3://BUCKET/PREFIX (required)")
	f.StringVar(&o.Name, "name", "", "NAME: name of the data set (default: the last part of --out)")
	f.StringVar(&o.User, "user", "", "COLUMN: user (default: user)")
	f.StringVar(&o.Time, "time", "", "COLUMN: time of the action: a timestamp, a date, or a number of s, ms, us or ns since 1970 (default: time)")
	f.StringVar(&o.TimeFormat, "time-format", "", "FORMAT: s, ms, us or ns since 1970, or a date such as %d.%m.%Y %H:%M (default: the format that fits all rows)")
	f.StringVar(&o.Item, "item", "", "COLUMN: item (default: item)")
	f.StringVar(&o.Action, "action", "", "COLUMN: type of the action (default: all actions have one type)")
	f.StringVar(&o.Duration, "duration", "", "COLUMN: duration of the action in seconds")
	f.StringVar(&o.Surface, "surface", "", "COLUMN: part of the product where the action happened")
	f.StringSliceVar(&o.Positive, "positive", nil, "TYPE,...: types of action that the model learns to predict (required with --action)")
	f.StringVar(&o.Where, "where", "", "CONDITION: import only the rows that meet this condition")
	f.StringVar(sqlFile, "sql", "", "FILE: query in place of the columns above; it reads src1, src2, ... and returns user, time, item, and optionally action, duration, surface")
	f.BoolVar(&o.SkipBad, "skip-bad", false, "leave out broken lines and rows without a user, item or time, and count them")
	f.StringVar(&o.CSV, "csv", "", "OPTIONS: options of DuckDB's CSV reader, for example delim='::', header=false")
	f.StringVar(&o.ItemsCSV, "items-csv", "", "OPTIONS: as --csv, for --items and --vectors (default: --csv, if its delimiter is in the file)")
	f.StringVar(&o.Items, "items", "", "FILE: file with a row for each item, for the next three flags (default: the SOURCE files)")
	f.StringVar(&o.ItemID, "item-id", "", "COLUMN: item in --items (default: --item)")
	f.StringSliceVar(&o.ItemText, "item-text", nil, "COLUMN,...: text columns of --items from which to compute item vectors")
	f.StringVar(&o.Interest, "interest", "", "COLUMN: interest or category in --items")
	f.StringVar(&o.Vectors, "vectors", "", "FILE: your own item vectors, in the columns id and vector (default: made from text and co-occurrence)")
	f.BoolVar(&o.AllowFuture, "allow-future", false, "accept times in the future")
	f.StringVar(&o.Memory, "memory", "", "SIZE: limit on the memory of queries and sorts, which then use the disk, for example 4GB (default: 80 % of the machine's)")
}

// addRequestFlags adds the flags that say how impressions are read.
func addRequestFlags(cmd *cobra.Command, o *importer.Options) {
	f := cmd.Flags()
	f.StringVar(&o.Requests, "requests", "", "SOURCE: impressions for ranking, with a row for each item shown: the log's user, time and item, --labels, and optionally request, surface, chunk; or a .sql query for them")
	f.StringSliceVar(&o.Labels, "labels", nil, "COLUMN,...: columns of --requests that say what the user did with the item")
	f.StringVar(&o.RequestID, "request-id", "", "COLUMN: page in --requests (default: request; without it, a page is the rows with the same user and time)")
	f.DurationVar(&o.RequestShift, "request-shift", 0, "DURATION: add this to the times of --requests, such as -30s if impressions are logged after their clicks")
	f.StringSliceVar(&o.Numbers, "numbers", nil, "COLUMN,...: numbers that the ranker reads, such as a price: columns of --requests, or else of --items")
	f.StringSliceVar(&o.Categories, "categories", nil, "COLUMN,...: names that the ranker reads, such as a device: columns of --requests, or else of --items")
}

// completeOptions sets the options that are no plain flags.
func completeOptions(cmd *cobra.Command, o *importer.Options, sources []string, sqlFile string) error {
	if sqlFile != "" {
		text, err := os.ReadFile(sqlFile)
		if err != nil {
			return exitcode.With(exitcode.Input, fmt.Errorf("--sql: want a file with a query: %w", err))
		}
		o.SQL = string(text)
	}
	// In the options, 0 stands for a flag that is not given.
	o.AllItems = cmd.Flags().Changed("min-item-users") && o.MinItemUsers == 0
	if cmd.Flags().Changed("eval-days") && o.EvalDays == 0 {
		if o.Cut = cmp.Or(o.Cut, importer.CutAtEnd); o.Cut != importer.CutAtEnd {
			noteUnused(cmd, "as 0 with a dated --cut: models are evaluated on the default number of days after it; "+
				"--where leaves out later actions", "eval-days")
		}
	}
	o.Sources, o.Now, o.OpenStore = sources, time.Now(), opener.Stores.OpenStore
	o.Log = func(line string) { fmt.Fprintln(cmd.ErrOrStderr(), line) }
	return nil
}

// writeData calls write with the folder of a new data set, and the last part of out as its name. If
// out is no local folder, the data set is then copied to that store.
func writeData(cmd *cobra.Command, out string, write func(folder, name string) (dataset.Meta, error)) (meta dataset.Meta, err error) {
	_, stop := showStages(cmd)
	defer stop()
	ctx := cmd.Context()
	if open.IsLocal(out) {
		folder, err := open.LocalPath(out)
		if err != nil {
			return meta, err
		}
		return write(folder, filepath.Base(folder))
	}
	store, err := opener.Stores.OpenStore(ctx, out)
	if err != nil {
		return meta, err
	}
	defer store.Close()
	return importer.WriteToStore(ctx, store, func(folder string) (dataset.Meta, error) { return write(folder, path.Base(store.URL())) })
}

// addCacheFlag is for commands that read a whole data set.
func addCacheFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&opener.Cache, "cache", "", "DIR: keep the decoded data set here, where other commands and workers find it (default: a temporary directory)")
}

// printMeta reports a new data set. The JSON is that of its dataset.json.
func printMeta(cmd *cobra.Command, asJSON bool, data string, m dataset.Meta) error {
	return printValue(cmd.OutOrStdout(), asJSON, m, "%s: %d users, %d items, %d actions; content digest %s\n", data, m.Users, m.Items, m.Actions, m.Digest)
}

func dataComplete() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "complete FOLDER",
		Short: "Complete a data set that a Spark or SQL job has written",
		Long: `
Use this command for logs that one machine cannot import. FOLDER must contain
sequences/part-*.parquet, items.parquet, and a dataset.json with the fields that the
command cannot compute. See docs/guides/recommender/data.md and
examples/spark/import.py.

The command counts users and actions, computes the item vectors if FOLDER has none,
and completes dataset.json. "data import" gives the same digest for the same log.`,
		Example: "  ringleader data complete shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := open.LocalPath(args[0])
			if err != nil {
				return exitcode.With(exitcode.Usage, err)
			}
			meta, err := importer.Complete(cmd.Context(), dir)
			if err != nil {
				return exitcode.With(exitcode.Input, err)
			}
			return printMeta(cmd, asJSON, args[0], meta)
		},
	}
	return addJSONSwitch(cmd, &asJSON)
}

func dataCheck() *cobra.Command {
	return &cobra.Command{
		Use: "check URL", Short: "Read a whole data set and report every problem", Example: "  ringleader data check shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			store, err := opener.Stores.OpenStore(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			defer store.Close()
			if problems := dataset.Check(cmd.Context(), store); len(problems) > 0 {
				return open.WithStoreCode(fmt.Errorf("data set %s: %w", args[0], errors.Join(problems...)))
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: no problem found\n", args[0])
			return err
		},
	}
}

func dataDescribe() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "describe URL", Short: "Print the size, the times and the columns of a data set",
		Long: "The JSON is the data set's dataset.json.", Example: "  ringleader data describe shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			data, closeData, err := opener.OpenAllData(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			err = printValue(cmd.OutOrStdout(), asJSON, data.Meta(), "%s", data.Describe())
			return errors.Join(err, closeData())
		},
	}
	return addJSONSwitch(cmd, &asJSON)
}

func dataAddVectors() *cobra.Command {
	var asJSON bool
	var o recommend.VectorOptions
	var out string
	cmd := &cobra.Command{
		Use:   "add-vectors DATA",
		Short: "Give each ranking request the embedding of its user, from a trained model",
		Long: `
The command writes a copy of the data set. In the copy, each ranking request has the
embedding of its user as of the start of the day, so that ranking jobs can use it:
set what.ranker.user to the --name, as "job init --task rank" does.

The copy also keeps the model. "data add" and "serve --ranker" compute later embeddings
with it, so you can retrain the retrieval model without retraining the ranker. Use a
model that was trained on the import: a later one has seen the ranker's labels.`,
		Example: "  ringleader data add-vectors shop --checkpoint run --name pinnerformer --out shop-ranking",
		RunE: func(cmd *cobra.Command, args []string) error {
			meta, err := writeData(cmd, out, func(folder, _ string) (dataset.Meta, error) {
				o.Data, o.Out = args[0], folder
				return recommend.AddVectors(cmd.Context(), opener, o, cmd.ErrOrStderr())
			})
			if err != nil {
				return err
			}
			return printValue(cmd.OutOrStdout(), asJSON, meta, "%s: %d requests with the user vectors %s\n", out, meta.Ranking.Requests, meta.Ranking.UserNames())
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Checkpoint, "checkpoint", "", "RUN: the embedding model (required)")
	f.StringVar(&o.Name, "name", "pinnerformer", "NAME: name of the new vectors")
	f.StringVar(&out, "out", "", "URL: the copy: a directory, or s3://BUCKET/PREFIX (required)")
	addCacheFlag(cmd)
	addDeviceFlags(cmd, &o.Device)
	return addJSONSwitch(cmd, &asJSON)
}

func dataAudit() *cobra.Command {
	var asJSON bool
	var data string
	cmd := &cobra.Command{
		Use:   "audit RUN",
		Short: "Check that a run trained exactly the users that its job asks for",
		Long: `
A run records a hash over all pairs of user and step. The command computes the
same hash from the job and the data. If both are equal, no user was skipped,
trained twice, or trained at another step, through all failures.`,
		Example: "  ringleader data audit demo-run/faulted",
		RunE: func(cmd *cobra.Command, args []string) error {
			a, err := runs.AuditUsers(cmd.Context(), opener, args[0], data, cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			result := fields{"checkpoint": a.CheckpointURL, "ledger": fmt.Sprintf("%016x", a.Ledger), "users": a.Users, "steps": a.Steps}
			return printValue(cmd.OutOrStdout(), asJSON, result,
				"%s: ledger %016x: the %d user visits of %d steps are exactly those of the job\n", a.CheckpointURL, a.Ledger, a.Users, a.Steps)
		},
	}
	cmd.Flags().StringVar(&data, "data", "", "URL: data set, if it has moved since the training")
	return addJSONSwitch(cmd, &asJSON)
}

func dataUpgrade() *cobra.Command {
	var asJSON bool
	var out string
	cmd := &cobra.Command{
		Use: "upgrade OLD --out NEW", Short: "Copy an older data set into the current format",
		Long: `
Item vectors, the cut and the held-out users are preserved, so existing models work with
the copy. Importing the log again would change all three.`,
		Example: "  ringleader data upgrade shop --out shop-2",
		RunE: func(cmd *cobra.Command, args []string) error {
			old, err := opener.Stores.OpenStore(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			defer old.Close()
			meta, err := writeData(cmd, out, func(folder, _ string) (dataset.Meta, error) { return importer.Upgrade(cmd.Context(), old, folder) })
			if err != nil {
				return open.WithStoreCode(err)
			}
			return printMeta(cmd, asJSON, out, meta)
		},
	}
	cmd.Flags().StringVar(&out, "out", "", "URL: new data set: a directory, or s3://BUCKET/PREFIX (required)")
	return addJSONSwitch(cmd, &asJSON)
}
