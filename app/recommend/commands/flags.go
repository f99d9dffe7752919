package commands

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
)

func addCheckpointFlags(cmd *cobra.Command, checkpoint, data *string) {
	cmd.Flags().StringVar(data, "data", "", "URL: data set (required)")
	cli.AddArgumentFlag(cmd, checkpoint, cli.RunValue, "checkpoint")
}

func addTowersFlag(cmd *cobra.Command, towersOnly *bool) {
	cmd.Flags().BoolVar(towersOnly, "towers-only", false, "score with the model's two towers alone, as in the paper: without the counts of repeats, related items and trends")
}

func addScoreFlag(cmd *cobra.Command, score *recommend.Score) {
	cmd.Flags().StringVar((*string)(score), "score", "", "NAME: learned or terms (default: learned; terms if the run has stored terms, and for leave-one-out)")
}

// addCacheFlag is for commands that read a whole data set.
func addCacheFlag(cmd *cobra.Command, env cli.Env) {
	cmd.Flags().StringVar(&env.Opener.Cache, "cache", "", "DIR: keep the decoded data set here, where other commands and workers find it (default: a temporary directory)")
}

func addClockFlag(cmd *cobra.Command, clock *server.Clock) {
	cmd.Flags().StringVar((*string)(clock), "clock", string(server.AutoClock),
		"NAME: the ranker's time: wall (now), data (--as-of, or the user's newest action), or auto (wall if --as-of is end and less than 30 days ago)")
}

func addRankerFlags(cmd *cobra.Command, o *recommend.ServeOptions) {
	f := cmd.Flags()
	f.Var(onlyRanker{&o.Ranker}, "ranker", "RUN: a ranking model (what.task: rank), which sorts the found items")
	f.StringVar(&o.RankBy, "rank-by", "", "LABEL=WEIGHT,...: the ranker's score is the sum of the labels' probabilities with these weights; LABEL*NUMBER=WEIGHT also multiplies by a feature, such as buy*price=0.2 (default: the first label of the data set)")
}

// onlyRanker is the value of --ranker. Whoever repeats that flag expects both rankers to be used.
type onlyRanker struct{ run *string }

func (v onlyRanker) String() string { return *v.run }
func (v onlyRanker) Type() string   { return "string" }

func (v onlyRanker) Set(run string) error {
	if *v.run != "" {
		return fmt.Errorf("--ranker is %s already: want one ranker; serve compares several with --experiment and --arm", *v.run)
	}
	*v.run = run
	return nil
}

// ReplaceRuns implements cli.RunReplacer.
func (v onlyRanker) ReplaceRuns(resolve func(string) (string, error)) error {
	url, err := resolve(*v.run)
	if err == nil {
		*v.run = url
	}
	return err
}

// armList is the value of --arm, whose elements are NAME=RUN.
type armList struct{ arms *[]string }

func (v armList) String() string { return strings.Join(*v.arms, " ") }
func (v armList) Type() string   { return "stringArray" }

func (v armList) Set(arm string) error {
	*v.arms = append(*v.arms, arm)
	return nil
}

// ReplaceRuns implements cli.RunReplacer.
func (v armList) ReplaceRuns(resolve func(string) (string, error)) error {
	for i, arm := range *v.arms {
		name, run, _ := strings.Cut(arm, "=")
		if run == "" || run == recommend.NoRanker {
			continue
		}
		url, err := resolve(run)
		if err != nil {
			return err
		}
		(*v.arms)[i] = name + "=" + url
	}
	return nil
}

func addSearchFlags(cmd *cobra.Command, o *recommend.ServeOptions) {
	f := cmd.Flags()
	f.StringVar(&o.Embeddings, "embeddings", "", "URL: take the items and the score from the --out of embed, for the same model, data and time (default: compute them)")
	f.BoolVar(&o.Index, "index", false, "search a large catalogue approximately, and log the measured recall at the start")
}
