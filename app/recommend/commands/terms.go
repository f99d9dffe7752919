package commands

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/recommend"
)

func checkpointChooseTerms(env cli.Env) *cobra.Command {
	var asJSON bool
	var o recommend.TermsOptions
	cmd := &cobra.Command{
		Use:   "choose-terms RUN",
		Short: "Choose the weights of the score's terms, and store them with a model",
		Long: `
The weights must be tuned on days that the model has not seen, or trends get too little
weight. A new model has seen every day, so the previous model stands in for it, and
scores the days since its own training for all users.

The command combines these results with those that were stored with the previous model,
and fits the weights on the last 14 days. A user who was scored several times counts
each time.

embed writes the stored weights, and serve and evaluate then rank with them in place
of the learned score, which needs no such step.`,
		Example: "  ringleader checkpoint choose-terms run-0302 --data shop-0302",
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Checkpoint = args[0]
			_, stop := cli.ShowStages(cmd)
			t, err := recommend.StoreTerms(cmd.Context(), *env.Opener, o, cmd.ErrOrStderr())
			stop()
			if err != nil {
				return err
			}
			if asJSON {
				return cli.WriteJSON(cmd.OutOrStdout(), "-", t)
			}
			return printTerms(cmd.OutOrStdout(), t)
		},
	}
	cmd.Flags().StringVar(&o.Data, "data", "", "URL: data set (required)")
	cmd.Flags().StringVar(&o.Previous, "previous", "", "RUN: the model before RUN (default: the one from which RUN started, or else RUN itself)")
	addCacheFlag(cmd, env)
	cli.AddDeviceFlags(cmd, &o.Device)
	cli.AddProgramsFlag(cmd, env.Opener)
	return cli.AddJSONSwitch(cmd, &asJSON)
}

func printTerms(w io.Writer, t *recommend.StoredTerms) error {
	users := 0
	for _, d := range t.Days {
		users += d.Users
	}
	day := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	text := "scored      no day yet\n"
	if n := len(t.Days); n > 0 {
		text = fmt.Sprintf("scored      %d users, from %s to %s\n", users, day(t.Days[0].FromMS), day(t.Days[n-1].UntilMS))
	}
	if all := t.Terms; all == nil {
		text += "weights     none yet: too few users\n"
	} else {
		newOnly := all.ForNewItems()
		text += fmt.Sprintf("all items   next %g, trend %g, leave out the history: %t\nnew items   next %g, trend %g, related %g\n",
			all.Next, all.Trend, all.LeaveOut, newOnly.Next, newOnly.Trend, newOnly.Related)
		if all.TrendHours != 0 {
			text += fmt.Sprintf("trends      of the last %d h\n", all.TrendHours)
		}
	}
	_, err := io.WriteString(w, text)
	return err
}
