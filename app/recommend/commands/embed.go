package commands

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/recommender/serving"
)

func newEmbed(env cli.Env) *cobra.Command {
	o := recommend.EmbedOptions{Program: env.Version}
	var jsonFile string
	cmd := &cobra.Command{
		Use:   "embed",
		Short: "Write the embeddings of users and items as Parquet and safetensors files",
		Long: `
Each run of the command writes a new directory in --out, and then changes
embeddings.json in --out to name that directory. Readers begin with this file.

Users without a new action keep their earlier embedding, so that a daily run is
fast. An interrupted run continues when the same command runs again. In both cases
the files have the same bytes as after an uninterrupted run with --full.`,
		Example: "  ringleader embed run --data shop --out vectors\n" +
			"  ringleader embed run --data shop --out s3://bucket/vectors --as-of 2026-03-01\n" +
			"  ringleader embed new-run --data shop --out vectors --full",
		RunE: func(cmd *cobra.Command, _ []string) error {
			show, stop := cli.ShowStages(cmd)
			report, err := recommend.Embed(cmd.Context(), *env.Opener, o, cmd.ErrOrStderr(), show)
			stop()
			err = errors.Join(err, show.Done())
			if err != nil {
				return errors.Join(err, cli.WriteFailure(cmd.OutOrStdout(), jsonFile, err))
			}
			return cli.WriteResult(cmd, jsonFile, report, func(w io.Writer) error { return printEmbeddings(w, o.Out, report) })
		},
	}
	addCheckpointFlags(cmd, &o.Checkpoint, &o.Data)
	f := cmd.Flags()
	f.StringVar(&o.Out, "out", "", "URL: where to write: a directory, or s3://BUCKET/PREFIX (required)")
	f.StringVar(&o.AsOf, "as-of", "end", "TIME: use actions up to this time: end (of the data set), cut, a date, or a time (UTC, RFC 3339 or unix seconds)")
	f.BoolVar(&o.Full, "full", false, "compute all embeddings again; needed for a new model, and for a data set with less than half of the users")
	addTowersFlag(cmd, &o.TowersOnly)
	cli.AddProgramsFlag(cmd, env.Opener)
	f.StringVar(&o.From, "from", "", "URL: earlier embeddings of the same model (default: --out)")
	f.StringVar(&o.Part, "part", "", "I/N: compute only part I of N of the users, from 0; the part that ends last completes the files (default: all users)")
	f.IntVar(&o.PartUsers, "part-users", serving.PartUsers, "N: users in a file; an interrupted run loses at most one file")
	addCacheFlag(cmd, env)
	cli.AddDeviceFlags(cmd, &o.Device)
	f.IntVar(&o.Threads, "threads", 0, "N: threads that compute (default: one for each CPU)")
	cli.AddJSONFlag(cmd, &jsonFile)
	return cmd
}

func printEmbeddings(w io.Writer, out string, r *serving.Report) error {
	current := "no: there is a later generation"
	if r.Current {
		current = "yes"
	} else if len(r.Missing) > 0 {
		current = fmt.Sprintf("not yet: the parts %v are missing", r.Missing)
	}
	_, err := fmt.Fprintf(w, "generation     %s\ncurrent        %s\nas of          %s\nstate digest   %s (step %d)\n"+
		"users          %d (%d computed, %d kept, %d in files that were finished)\nitems          %d\ndimension      %d\n",
		open.JoinURL(out, r.Generation), current, time.UnixMilli(r.AsOfMS).UTC().Format(time.RFC3339), r.State, r.Step, r.Users, r.Made, r.Kept, r.Found, r.Items, r.Dim)
	return err
}
