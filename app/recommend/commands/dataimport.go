package commands

import (
	"cmp"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

func dataImport(env cli.Env) *cobra.Command {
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
			if err := completeOptions(cmd, env, &o, args, sqlFile); err != nil {
				return err
			}
			if o.Split == importer.SplitLeaveOneOut && !cmd.Flags().Changed("holdout") {
				o.Holdout = 0
			}
			if o.Requests == "" {
				cli.NoteUnused(cmd, "without --requests: the data set cannot train a ranker", "labels", "rank-cut", "rank-until",
					"request-id", "request-shift", "numbers", "categories", "position")
			}
			if o.Items == "" && len(o.ItemText) == 0 && o.Interest == "" {
				cli.NoteUnused(cmd, "without --items, --item-text or --interest", "item-id")
			}
			if o.Items == "" && o.Vectors == "" {
				cli.NoteUnused(cmd, "without --items or --vectors", "items-csv")
			}
			meta, err := writeData(cmd, env, o.Out, nil, func(folder, name string) (dataset.Meta, error) {
				o := o
				o.CopiedTo = nameRemote(o.Out)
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
	cli.AddWaiveFlag(cmd, &o.Waivers, objection.LateImpressions, objection.LeakingFeature, objection.VanishedLabel)
	f.StringVar(&o.RankCut, "rank-cut", "", "TIME: rankers train on requests from --cut to this time; end trains on all of them, and last-day on all but the last 24 hours (default: half of the time up to --rank-until)")
	f.StringVar(&o.RankUntil, "rank-until", "", "TIME: rankers are evaluated on requests up to this time (default: the end of the --eval-days)")
	f.StringVar((*string)(&o.Split), "split", "time", "NAME: what is kept for evaluation: time (actions after --cut, and held-out users) or leave-one-out (each user's last two positives)")
	f.StringVar(&o.Cut, "cut", "", "TIME: end of the training data, UTC, or end to train on all actions (default: --eval-days before the last action)")
	f.Float64Var(&o.EvalDays, "eval-days", 0, "N: days after the cut on which models are evaluated; 0 is --cut end (default: 14, or without --cut a quarter of a log of less than 56 days)")
	f.Float64Var(&o.Holdout, "holdout", 0.1, "FRACTION: fraction of the users to hold out for evaluation")
	f.IntVar(&o.MinItemUsers, "min-item-users", 1, "N: leave out items that fewer users chose; 0 keeps all items of SOURCE, --items and --vectors")
	return cli.AddJSONSwitch(cmd, &asJSON)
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
	f.StringArrayVar(&o.Labels, "labels", nil, "COLUMN,...: columns of --requests that say what the user did with the item; AS names an expression")
	f.StringVar(&o.Position, "position", "", "COLUMN: place of the item on the page in --requests (default: position, if there is such a column)")
	f.StringVar(&o.RequestID, "request-id", "", "COLUMN: page in --requests (default: request; without it, a page is the rows with the same user and time)")
	f.DurationVar(&o.RequestShift, "request-shift", 0, "DURATION: add this to the times of --requests, such as -30s if impressions are logged after their clicks")
	f.StringSliceVar(&o.Numbers, "numbers", nil, "COLUMN,...: numbers that the ranker reads, such as a price: columns of --requests, or else of --items")
	f.StringSliceVar(&o.Categories, "categories", nil, "COLUMN,...: names that the ranker reads, such as a device: columns of --requests, or else of --items")
}

// completeOptions sets the options that are no plain flags.
func completeOptions(cmd *cobra.Command, env cli.Env, o *importer.Options, sources []string, sqlFile string) error {
	if sqlFile != "" {
		text, err := os.ReadFile(sqlFile)
		if err != nil {
			return exitcode.With(exitcode.Input, fmt.Errorf("--sql: want a file with a query: %w", err))
		}
		o.SQL = string(text)
	}
	var labels []string
	for _, list := range o.Labels {
		labels = append(labels, importer.SplitLabels(list)...)
	}
	o.Labels = labels
	// In the options, 0 stands for a flag that is not given.
	o.AllItems = cmd.Flags().Changed("min-item-users") && o.MinItemUsers == 0
	if cmd.Flags().Changed("eval-days") && o.EvalDays == 0 {
		if o.Cut = cmp.Or(o.Cut, importer.CutAtEnd); o.Cut != importer.CutAtEnd {
			cli.NoteUnused(cmd, "as 0 with a dated --cut: models are evaluated on the default number of days after it; "+
				"--where leaves out later actions", "eval-days")
		}
	}
	o.Sources, o.Now, o.OpenStore = sources, time.Now(), env.Opener.Stores.OpenStore
	o.Log = func(line string) { fmt.Fprintln(cmd.ErrOrStderr(), line) }
	return nil
}
