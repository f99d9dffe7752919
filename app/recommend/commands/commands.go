// Package commands is the command line of the built-in recommender: data and its subcommands,
// evaluate, embed, recommend, serve, experiment and checkpoint choose-terms. A command here has its
// flags and its help, and prints its result; packages recommend and importer do the work.
//
// New lists the commands. Package cli describes the rules that all of them follow.
package commands

import (
	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
)

// Set has the recommender's commands, grouped by where the program adds them.
type Set struct {
	Data       *cobra.Command   // data, with its subcommands
	Models     []*cobra.Command // the commands that use a trained model
	Checkpoint []*cobra.Command // subcommands of checkpoint
}

// New returns the commands, in the order in which the help lists them.
func New(env cli.Env) Set {
	data := newData(env)
	for _, cmd := range data.Commands() {
		if cmd.Name() == "audit" {
			cli.Annotate(cmd, cli.TakesUnfinished)
		}
	}
	return Set{
		Data:       data,
		Models:     []*cobra.Command{cli.Annotate(newEvaluate(env), cli.TakesUnfinished), newEmbed(env), newRecommend(env), newServe(env), newExperiment(env)},
		Checkpoint: []*cobra.Command{checkpointChooseTerms(env)},
	}
}
