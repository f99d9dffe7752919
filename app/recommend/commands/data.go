package commands

import (
	"errors"
	"fmt"
	"path"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

func newData(env cli.Env) *cobra.Command {
	return cli.NewGroup("data", "Import, extend, check and describe data sets", "",
		"  ringleader data import log.csv --out shop --user customer --time ordered_at --item sku",
		dataImport(env), dataAdd(env), dataComplete(), dataCheck(env), dataDescribe(env), dataUpgrade(env), dataAudit(env), dataAddVectors(env))
}

// writeData calls write with the folder of a new data set, and the last part of out as its name. If
// out is no local folder, the data set is then copied to that store.
// old is as in importer.WriteToStore.
func writeData(
	cmd *cobra.Command, env cli.Env, out string, old dataset.Source, write func(folder, name string) (dataset.Meta, error),
) (meta dataset.Meta, err error) {
	_, stop := cli.ShowStages(cmd)
	defer stop()
	ctx := cmd.Context()
	if open.IsLocal(out) {
		folder, err := open.LocalPath(out)
		if err != nil {
			return meta, err
		}
		return write(folder, filepath.Base(folder))
	}
	store, err := env.Opener.Stores.OpenStore(ctx, out)
	if err != nil {
		return meta, err
	}
	defer store.Close()
	return importer.WriteToStore(ctx, store, old, func(folder string) (dataset.Meta, error) { return write(folder, path.Base(store.URL())) })
}

// nameRemote returns the URL of a data set that writeData has to copy, and "" for a local one.
func nameRemote(out string) string {
	if open.IsLocal(out) {
		return ""
	}
	return out
}

// printMeta reports a new data set. The JSON is that of its dataset.json.
func printMeta(cmd *cobra.Command, asJSON bool, data string, m dataset.Meta) error {
	return cli.PrintValue(cmd.OutOrStdout(), asJSON, m, "%s: %d users, %d items, %d actions; content digest %s\n", data, m.Users, m.Items, m.Actions, m.Digest)
}

func dataComplete() *cobra.Command {
	var asJSON bool
	var waivers objection.Waivers
	cmd := &cobra.Command{
		Use:   "complete FOLDER",
		Short: "Complete a data set that a Spark or SQL job has written",
		Long: `
Use this command for logs that one machine cannot import. FOLDER must contain
sequences/part-*.parquet, items.parquet, and a dataset.json with the fields that the
command cannot compute. See docs/guides/recommender/data.md and
examples/spark/import.py. If FOLDER has the folder impressions, the data set gets
these for a ranker; see docs/reference/impressions.md.

The command counts users and actions, computes the item vectors if FOLDER has none,
and completes dataset.json. "data import" gives the same digest for the same log.`,
		Example: "  ringleader data complete shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := open.LocalPath(args[0])
			if err != nil {
				return exitcode.With(exitcode.Usage, err)
			}
			meta, err := importer.Complete(cmd.Context(), dir, waivers)
			if err != nil {
				return exitcode.With(exitcode.Input, err)
			}
			return printMeta(cmd, asJSON, args[0], meta)
		},
	}
	cli.AddWaiveFlag(cmd, &waivers, objection.LateImpressions, objection.LeakingFeature)
	return cli.AddJSONSwitch(cmd, &asJSON)
}

func dataCheck(env cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "check URL", Short: "Read a whole data set and report every problem", Example: "  ringleader data check shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			store, err := env.Opener.Stores.OpenStore(cmd.Context(), args[0])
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

func dataDescribe(env cli.Env) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "describe URL", Short: "Print the size, the times and the columns of a data set",
		Long: "The JSON is the data set's dataset.json.", Example: "  ringleader data describe shop",
		RunE: func(cmd *cobra.Command, args []string) error {
			data, closeData, err := env.Opener.OpenAllData(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			err = cli.PrintValue(cmd.OutOrStdout(), asJSON, data.Meta(), "%s", data.Describe())
			return errors.Join(err, closeData())
		},
	}
	return cli.AddJSONSwitch(cmd, &asJSON)
}

func dataAddVectors(env cli.Env) *cobra.Command {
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
			meta, err := writeData(cmd, env, out, nil, func(folder, _ string) (dataset.Meta, error) {
				o.Data, o.Out, o.CopiedTo = args[0], folder, nameRemote(out)
				return recommend.AddVectors(cmd.Context(), *env.Opener, o, cmd.ErrOrStderr())
			})
			if err != nil {
				return err
			}
			return cli.PrintValue(cmd.OutOrStdout(), asJSON, meta, "%s: %d requests with the user vectors %s\n", out, meta.Ranking.Requests, meta.Ranking.UserNames())
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Checkpoint, "checkpoint", "", "RUN: the embedding model (required)")
	f.StringVar(&o.Name, "name", "pinnerformer", "NAME: name of the new vectors")
	f.StringVar(&out, "out", "", "URL: the copy: a directory, or s3://BUCKET/PREFIX (required)")
	cli.AddWaiveFlag(cmd, &o.Waivers, objection.SeenLabels)
	addCacheFlag(cmd, env)
	cli.AddDeviceFlags(cmd, &o.Device)
	return cli.AddJSONSwitch(cmd, &asJSON)
}

func dataAudit(env cli.Env) *cobra.Command {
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
			a, err := runs.AuditUsers(cmd.Context(), *env.Opener, args[0], data, cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			result := cli.Fields{"checkpoint": a.CheckpointURL, "ledger": fmt.Sprintf("%016x", a.Ledger), "users": a.Users, "steps": a.Steps}
			return cli.PrintValue(cmd.OutOrStdout(), asJSON, result,
				"%s: ledger %016x: the %d user visits of %d steps are exactly those of the job\n", a.CheckpointURL, a.Ledger, a.Users, a.Steps)
		},
	}
	cmd.Flags().StringVar(&data, "data", "", "URL: data set, if it has moved since the training")
	return cli.AddJSONSwitch(cmd, &asJSON)
}

func dataUpgrade(env cli.Env) *cobra.Command {
	var asJSON bool
	var out string
	cmd := &cobra.Command{
		Use: "upgrade OLD --out NEW", Short: "Copy an older data set into the current format",
		Long: `
Item vectors, the cut and the held-out users are preserved, so existing models work with
the copy. Importing the log again would change all three.`,
		Example: "  ringleader data upgrade shop --out shop-2",
		RunE: func(cmd *cobra.Command, args []string) error {
			old, err := env.Opener.Stores.OpenStore(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			defer old.Close()
			meta, err := writeData(cmd, env, out, nil, func(folder, _ string) (dataset.Meta, error) { return importer.Upgrade(cmd.Context(), old, folder) })
			if err != nil {
				return open.WithStoreCode(err)
			}
			return printMeta(cmd, asJSON, out, meta)
		},
	}
	cmd.Flags().StringVar(&out, "out", "", "URL: new data set: a directory, or s3://BUCKET/PREFIX (required)")
	return cli.AddJSONSwitch(cmd, &asJSON)
}
