package ranking

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// These are the names of a model's figures with Hourly data, and with Nightly data.
const (
	ModelName   = "model"
	NightlyName = "model_nightly"
)

// figuresExplained follows the tables.
const figuresExplained = `page AUC  probability that an impression with the label is above one without it on the same page
NDCG      of a page's order; 1 if all impressions with the label come first
HIT@3     impressions with the label among the first 3 of a request, averaged over users
AUC       probability that an impression with the label is above one without it, over all requests
log loss  of the probabilities; lower is better
95 %      intervals over users; the spread over the seeds of the training (sd) is not in them
`

// Print writes the report as tables for a terminal.
func (r *Report) Print(w io.Writer) error { return WriteText(w, r) }

// WriteText writes reports as tables for a terminal, and explains the figures.
func WriteText(w io.Writer, reports ...*Report) error {
	var b strings.Builder
	for _, r := range reports {
		r.writeLabels(&b)
		for _, label := range r.Open {
			fmt.Fprintf(&b, "\n%s: no figures, since its window is still open for all impressions\n", printable.Escape(label))
		}
		r.writeLists(&b)
		for _, note := range r.Notes {
			fmt.Fprintf(&b, "\nwarning: %s\n", printable.Escape(note))
		}
		b.WriteString("\n")
	}
	b.WriteString(figuresExplained)
	if slices.ContainsFunc(reports[0].Labels[0].Rankers, func(f Figure) bool { return f.Name == NightlyName }) {
		b.WriteString("nightly   the server gets new data at midnight, and not every hour\n")
	}
	if c := reports[0].Against; c != nil {
		fmt.Fprintf(&b, "\n%s\nLogged labels favour the order that was shown, so an experiment is the final judge.\n", c)
	}
	if _, err := io.WriteString(w, b.String()); err != nil {
		return fmt.Errorf("write evaluation: %w", err)
	}
	return nil
}

func (r *Report) writeLabels(b *strings.Builder) {
	fmt.Fprintf(b, "%s: %d impressions\n", r.Data, r.Impressions)
	for _, l := range r.Labels {
		l.writePages(b, r.K)
		fmt.Fprintf(b, "\n%s: %d impressions with it; HIT@3 of %d users, random %.3f, best possible %.3f\n", l.Label, l.Positive, l.Users, l.Random, l.Best)
		t := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
		fmt.Fprintf(t, "\tHIT@3\tover seeds\tlift over %s, 95 %%\tAUC\tgain, 95 %%\tlog loss\n", r.Base)
		for _, f := range l.Rankers {
			if f.Name == NightlyName {
				continue
			}
			var lift, gain, loss, spread string
			if f.Name != r.Base {
				lift = formatChange(f.Lift, f.LiftInterval)
				gain = fmt.Sprintf("%+.3f (%+.3f to %+.3f)", f.AUCGain, f.AUCInterval[0], f.AUCInterval[1])
			}
			if f.LogLoss > 0 {
				loss = fmt.Sprintf("%.4f", f.LogLoss)
			}
			if f.Seeds > 1 {
				spread = fmt.Sprintf("sd %.4f of %d", f.HitsSD, f.Seeds)
			}
			fmt.Fprintf(t, "%s\t%.3f\t%s\t%s\t%.3f\t%s\t%s\n", f.Name, f.Hits, spread, lift, f.AUC, gain, loss)
		}
		_ = t.Flush() // a strings.Builder returns no errors
		if over := l.OverServed; over != nil {
			fmt.Fprintf(b, "HIT@3 of the model over the served order, which users favour: %s\n", formatChange(over.Lift, over.Interval))
		}
	}
}

// writePages writes a column for each ranker. The first one is for a ranker that knows nothing but
// the label's rate.
func (l *LabelReport) writePages(b *strings.Builder, k int) {
	fmt.Fprintf(b, "\n%s: the order within %d pages, and the probabilities\n", l.Label, l.Pages)
	constant := Figure{Name: "constant", NDCG: l.RandomNDCG, HitsAtK: l.RandomHitsAtK, LogLoss: l.ConstantLoss}
	if l.Pages > 0 {
		constant.PageAUC = .5
	}
	t := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	writeRow := func(title string, cell func(Figure) string) {
		cells := []string{title, cell(constant)}
		for _, f := range l.Rankers {
			cells = append(cells, cell(f))
		}
		fmt.Fprintln(t, strings.Join(cells, "\t"))
	}
	writeRow("", func(f Figure) string { return f.Name })
	writeRow("page AUC", func(f Figure) string { return fmt.Sprintf("%.3f", f.PageAUC) })
	writeRow("NDCG", func(f Figure) string { return fmt.Sprintf("%.3f", f.NDCG) })
	writeRow(fmt.Sprint("HIT@", k), func(f Figure) string { return fmt.Sprintf("%.3f", f.HitsAtK) })
	writeRow("log loss", func(f Figure) string { return formatPositive(f.LogLoss) })
	writeRow(fmt.Sprintf("rate, observed %.4f", l.Rate), func(f Figure) string { return formatPositive(f.Rate) })
	_ = t.Flush() // a strings.Builder returns no errors
}

// formatPositive leaves the cell of a figure empty that a ranker does not have.
func formatPositive(x float64) string {
	if x <= 0 {
		return ""
	}
	return fmt.Sprintf("%.4f", x)
}
