package main

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/runs"
)

func checkpointChooseTerms() *cobra.Command {
	var asJSON bool
	var o runs.TermsOptions
	cmd := &cobra.Command{
		Use:   "choose-terms RUN",
		Short: "Choose the weights of the score's terms, and store them with a model",
		Long: `
A model that was trained up to the last action has seen all days on which the weights
could be chosen, and trends would get too little weight. So the previous model scores
the days after its own training, for all users. The weights are fitted on the last 14 days,
including those that were stored with that model. A user counts once for each time that it was scored.

embed writes the stored weights, and serve and evaluate then rank with them in place of
the learned score, which needs no such step.`,
		Example: "  ringleader checkpoint choose-terms run-0302 --data shop-0302",
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Checkpoint = args[0]
			_, stop := showStages(cmd)
			t, err := runs.StoreTerms(cmd.Context(), opener, o, cmd.ErrOrStderr())
			stop()
			if err != nil {
				return err
			}
			if asJSON {
				return writeJSON(cmd.OutOrStdout(), "-", t)
			}
			return printTerms(cmd.OutOrStdout(), t)
		},
	}
	cmd.Flags().StringVar(&o.Data, "data", "", "URL: data set (required)")
	cmd.Flags().StringVar(&o.Previous, "previous", "", "RUN: the model before RUN (default: the one from which RUN started, or else RUN itself)")
	addCacheFlag(cmd)
	addDeviceFlags(cmd, &o.Device)
	addProgramsFlag(cmd)
	return addJSONSwitch(cmd, &asJSON)
}

func printTerms(w io.Writer, t *runs.StoredTerms) error {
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
