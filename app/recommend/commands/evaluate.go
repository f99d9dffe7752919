package commands

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/paired"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
)

func newEvaluate(env cli.Env) *cobra.Command {
	var o recommend.EvaluateOptions
	var checkpoint, against, require, jsonFile, htmlFile string
	var staleness []string
	cmd := &cobra.Command{
		Use:   "evaluate",
		Short: "Compute Recall@10 of a model on held-out users, beside baselines",
		Long: `
The model embeds held-out users at the data set's cut. The report says how many of
the items that a user chose after the cut are among the nearest 10: for all items,
and for items that are new to the user.

The baselines are popularity, item-kNN, EASE, repetition of the user's own items, and
TIFU-KNN, which mixes the user's own items with those of similar users. Counts of a
week or less break their ties by those of 28 days.

The model ranks with the learned score: a small network over counts of actions, plus
the product of the two towers' vectors with a fitted weight. It reads nothing after
the cut. The rows counts_alone and towers_alone show what each part reaches, and
towers_with_terms and terms_alone do the same for the older score of --score terms.

In an import, items that came after the cut are not targets. The report says how many
positives that leaves out, and how well the model ranks these items among themselves.
"data add" puts such items into the catalogue, so on its data sets they are targets,
and lower every recall.

--protocol last-item predicts the last positive of each user from the actions before
it, and second-last-item the positive before the last. On a data set from "data
import --split leave-one-out", these are the test and the validation of most
published tables; compare them with HR@10 and NDCG@10 on new items. Other data sets
evaluate only their held-out users.

For a ranking model, the report says how well it orders the items within each page, and
how good its probabilities are. It does so for a server that gets new data every hour,
and for one that gets them every night. If the impressions have positions, the order
that was served gets its figures too.

--against compares the model with an older one of the same kind, user by user. Rankers
are compared on the labels that neither has seen, together and one by one. With
--require, the command objects if too few users have one of these labels.`,
		Example: "  ringleader evaluate demo-run/faulted --data demo-run/data\n" +
			"  ringleader evaluate demo-run/faulted --data demo-run/data --html report.html\n" +
			"  ringleader evaluate new-ranker --against current-ranker --data shop --require not-worse",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if o.Staleness, err = evaluation.ParseStaleness(staleness); err != nil {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--%w", err))
			}
			if _, err = evaluation.ParseProtocol(string(o.Protocol)); err != nil {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--%w", err))
			}
			if cmd.Flags().Changed("k") && (o.K < 1 || o.K > evaluation.MaxK) {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--k %d: want 1 to %d", o.K, evaluation.MaxK))
			}
			if o.TowersOnly {
				cli.NoteUnused(cmd, "with --towers-only", "terms-before-cut", "score")
			}
			if require != "" && (require != notWorse || against == "") {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--require %q: want %s, together with --against", require, notWorse))
			}
			c, err := loadEvaluated(cmd, env, "--checkpoint", checkpoint)
			if err == nil && against != "" {
				o.Against, err = loadEvaluated(cmd, env, "--against", against)
			}
			if err == nil && against != "" && o.Against.Job.What.Task != c.Job.What.Task {
				err = exitcode.With(exitcode.Input, fmt.Errorf("--against %s: only one of the two models is a ranker; want two of the same kind", against))
			}
			if err != nil {
				return errors.Join(err, cli.WriteFailure(cmd.OutOrStdout(), jsonFile, err))
			}
			if c.Job.What.Task == recspec.TaskRank {
				compared, err := evaluateRanker(cmd, env, c, o, jsonFile, htmlFile)
				if err != nil || require == "" {
					return err
				}
				return cmp.Or(checkRequirement(require, &compared.Comparison), o.Waivers.Check(compared.FindFewUsers()...))
			}
			_, stop := cli.ShowStages(cmd)
			report, err := recommend.Evaluate(cmd.Context(), *env.Opener, c, o, cmd.ErrOrStderr())
			stop()
			if err != nil {
				return errors.Join(err, cli.WriteFailure(cmd.OutOrStdout(), jsonFile, err))
			}
			if htmlFile != "" {
				err = cli.WriteHTML(htmlFile, report.HTML)
			}
			err = errors.Join(err, cli.WriteResult(cmd, jsonFile, report, func(w io.Writer) error { return printEvaluation(w, report) }))
			return cmp.Or(err, checkRequirement(require, report.Against))
		},
	}
	addCheckpointFlags(cmd, &checkpoint, &o.Data)
	f := cmd.Flags()
	f.StringSliceVar(&staleness, "staleness", []string{"once"}, "WHEN,...: when users are embedded again: once (only at the cut), daily, realtime (after each action)")
	f.StringVar((*string)(&o.Protocol), "protocol", "", "NAME: the targets: window (positives in the days after the cut), last-item or second-last-item (default: window, or last-item with a leave-one-out split)")
	f.IntVar(&o.K, "k", 0, "N: also report recall, HR and NDCG for lists of this length, or a ranker's HIT@N (default: only for 10, or HIT@3)")
	f.StringVar(&against, "against", "", "RUN: an older model with which to compare this one")
	f.StringVar(&require, "require", "", "VERDICT: not-worse fails with exit code 1 if the model is clearly worse than --against")
	f.BoolVar(&o.SkipBaselines, "no-baselines", false, "evaluate only the model, which is faster")
	addTowersFlag(cmd, &o.TowersOnly)
	f.BoolVar(&o.TermsBeforeCut, "terms-before-cut", false, "rank with the terms, and choose their weights on the window before the cut")
	addScoreFlag(cmd, &o.Score)
	f.BoolVar(&o.CountAllUsers, "count-all-users", false, "let popularity, item-kNN and EASE count the held-out users' actions before the cut too, as the learned score does")
	cli.AddWaiveFlag(cmd, &o.Waivers, objection.TrainedDays, objection.FewUsers)
	addCacheFlag(cmd, env)
	cli.AddDeviceFlags(cmd, &o.Device)
	cli.AddProgramsFlag(cmd, env.Opener)
	cli.AddJSONFlag(cmd, &jsonFile)
	f.StringVar(&htmlFile, "html", "", "FILE: write the report with plots to this file")
	return cmd
}

func loadEvaluated(cmd *cobra.Command, env cli.Env, flag, run string) (*open.Checkpoint, error) {
	c, err := env.Opener.Stores.LoadCheckpointWithJob(cmd.Context(), run, cmd.ErrOrStderr())
	if err == nil {
		err = env.Opener.CheckModel(c)
	}
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", flag, run, err)
	}
	return c, nil
}

const notWorse = "not-worse"

func checkRequirement(require string, c *paired.Comparison) error {
	if require == notWorse && c != nil && c.Verdict == paired.Worse {
		return errors.New("--require " + notWorse + ": the model is clearly worse than --against")
	}
	return nil
}

// printEvaluation prints a report, and then a summary, since the tables scroll away.
func printEvaluation(w io.Writer, r *evaluation.Report) error {
	if err := r.Print(w); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\nSummary: Recall@10 on all targets of %d users\n%s", r.Users, r.FormatSummary("the model"))
	if err == nil && r.Against != nil {
		_, err = fmt.Fprintf(w, "\n%s\n", r.Against)
	}
	return err
}

// evaluateRanker prints how a ranking model sorts the items that were shown to users.
func evaluateRanker(
	cmd *cobra.Command, env cli.Env, c *open.Checkpoint, o recommend.EvaluateOptions, jsonFile, htmlFile string,
) (*ranking.Comparison, error) {
	if htmlFile != "" {
		return nil, exitcode.With(exitcode.Usage, errors.New("--html: a ranker's report has no page; want --json or neither"))
	}
	cli.NoteUnused(cmd, "on a ranking model", "staleness", "protocol", "towers-only", "no-baselines", "terms-before-cut", "score", "count-all-users")
	report, err := recommend.EvaluateRanker(cmd.Context(), *env.Opener, c, o, cmd.ErrOrStderr())
	if err != nil {
		return nil, errors.Join(err, cli.WriteFailure(cmd.OutOrStdout(), jsonFile, err))
	}
	return report.Against, cli.PrintReport(cmd, jsonFile, report)
}
