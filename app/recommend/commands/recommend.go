package commands

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/serving"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
)

func newRecommend(env cli.Env) *cobra.Command {
	var o recommend.RecommendOptions
	var jsonFile, limit string
	cmd := &cobra.Command{
		Use:   "recommend",
		Short: "Write every user's recommendations as Parquet files",
		Long: `
Each user with an action gets the list that "ringleader serve" would give. The
files in --out form one table with the columns user, rank, item and score. The
empty file _SUCCESS says that it is complete.

An interrupted run continues when the same command runs again. Lists of another
model, data set or choice of flags need a new folder.`,
		Example: "  ringleader recommend run --data shop --count 5 --skip-seen --out lists\n" +
			"  ringleader recommend run --ranker ranking-run --data shop --out s3://bucket/lists/2026-03-01",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if o.Request.Limit, err = server.ParseLimit(limit); err != nil {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--limit: %w", err))
			}
			if o.Models.TowersOnly {
				cli.NoteUnused(cmd, "with --towers-only", "score")
			}
			if o.Models.Ranker == "" {
				cli.NoteUnused(cmd, "without --ranker", "clock")
			}
			show, stop := cli.ShowStages(cmd)
			report, err := recommend.Recommend(cmd.Context(), *env.Opener, o, cmd.ErrOrStderr(), show)
			stop()
			if err = errors.Join(err, show.Done()); err != nil {
				return errors.Join(err, cli.WriteFailure(cmd.OutOrStdout(), jsonFile, err))
			}
			return cli.WriteResult(cmd, jsonFile, report, func(w io.Writer) error { return printLists(w, report) })
		},
	}
	addCheckpointFlags(cmd, &o.Models.Checkpoint, &o.Models.Data)
	f := cmd.Flags()
	f.StringVar(&o.Out, "out", "", "URL: where to write: a new directory, or s3://BUCKET/PREFIX (required)")
	f.IntVar(&o.Request.Count, "count", 10, "N: items in each list")
	f.BoolVar(&o.Request.SkipSeen, "skip-seen", false, "leave out the items of the user's actions")
	f.StringSliceVar(&o.Request.SkipActions, "skip-actions", nil, "TYPE,...: leave out the items on which the user has such an action")
	f.StringVar(&limit, "limit", "", "CATEGORY=N: at most N items of a list have the same value of this category: interest, or with --ranker a feature of the catalogue")
	f.StringVar(&o.Models.BlockedItems, "blocked-items", "", "FILE: ids of items to leave out of every list, one on each line")
	f.StringVar(&o.Models.BlockedUsers, "blocked-users", "", "FILE: ids of users who get no list, one on each line")
	addRankerFlags(cmd, &o.Models)
	f.StringVar(&o.Request.Surface, "surface", "", "NAME: where the items will be shown, for the ranker (default: the only one of the data set)")
	addClockFlag(cmd, &o.Models.Clock)
	f.StringVar(&o.Models.AsOf, "as-of", "end", "TIME: use actions up to this time: end (of the data set), cut, a date, or a time (UTC, RFC 3339 or unix seconds)")
	addTowersFlag(cmd, &o.Models.TowersOnly)
	addScoreFlag(cmd, &o.Models.Score)
	cli.AddProgramsFlag(cmd, env.Opener)
	addSearchFlags(cmd, &o.Models)
	f.StringVar(&o.Part, "part", "", "I/N: write only part I of N of the users, from 0; the part that ends last writes _SUCCESS (default: all users)")
	f.IntVar(&o.PartUsers, "part-users", serving.PartUsers, "N: users in a file; an interrupted run loses at most one file")
	addCacheFlag(cmd, env)
	cli.AddDeviceFlags(cmd, &o.Models.Device)
	f.IntVar(&o.Models.Device.Lanes, "lanes", 0, "N: groups of users to compute at the same time (default: one for each CPU; 1 on a GPU)")
	cli.AddJSONFlag(cmd, &jsonFile)
	return cmd
}

func printLists(w io.Writer, r *serving.ListReport) error {
	complete := "yes"
	if len(r.Missing) > 0 {
		complete = fmt.Sprintf("not yet: the parts %v are missing", r.Missing)
	}
	text := fmt.Sprintf("complete       %s\nfiles          %d (%d were finished before)\nlists written  %d (%d rows)\n", complete, r.Files, r.Found, r.Lists, r.Rows)
	if len(r.DefaultFeatures) > 0 {
		text += fmt.Sprintf("usual values   %s\n", strings.Join(r.DefaultFeatures, ", "))
	}
	_, err := io.WriteString(w, text)
	return err
}
